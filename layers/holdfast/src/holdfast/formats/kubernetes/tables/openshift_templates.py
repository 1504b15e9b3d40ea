"""Templates and their instances. (Source: `github.com/openshift/api`, template/v1.)"""

MESSAGES = """
Template
    1 metadata:ObjectMeta  2 message  3 objects?[]:json  4 parameters[]:Parameter  5 labels{}

Parameter
    1 name!  2 displayName  3 description  4 value  5 generate  6 from  7 required:bool

TemplateInstance
    1 metadata:ObjectMeta  2 spec:TemplateInstanceSpec  3 status:TemplateInstanceStatus

TemplateInstanceSpec
    1 template:Template  2 secret:LocalObjectReference  3 requester?:TemplateInstanceRequester

TemplateInstanceRequester
    1 username  2 uid  3 groups[]  4 extra{}:strings

TemplateInstanceStatus
    1 conditions[]:TemplateInstanceCondition  2 objects[]:TemplateInstanceObject

TemplateInstanceCondition
    1 type!  2 status!  3 lastTransitionTime!:time  4 reason!  5 message!

TemplateInstanceObject
    1 ref:ObjectReference

BrokerTemplateInstance
    1 metadata:ObjectMeta  2 spec:BrokerTemplateInstanceSpec

BrokerTemplateInstanceSpec
    1 templateInstance:ObjectReference  2 secret:ObjectReference  3 bindingIDs[]
"""
