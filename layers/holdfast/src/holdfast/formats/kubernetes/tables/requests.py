"""API priority and fairness, and certificate signing requests.

(Source: `k8s.io/api`: flowcontrol/v1, certificates/v1; a CertificateSigningRequest of v1beta1 has the same fields.)
"""

MESSAGES = """
FlowSchema
    1 metadata:ObjectMeta  2 spec:FlowSchemaSpec  3 status:FlowStatus

FlowSchemaSpec
    1 priorityLevelConfiguration:NamedReference  2 matchingPrecedence!:int
    3 distinguisherMethod:FlowDistinguisherMethod  4 rules[]:PolicyRulesWithSubjects

NamedReference
    1 name!

FlowDistinguisherMethod
    1 type!

PolicyRulesWithSubjects
    1 subjects?[]:FlowSubject  2 resourceRules[]:ResourcePolicyRule  3 nonResourceRules[]:NonResourcePolicyRule

FlowSubject
    1 kind!  2 user:NamedReference  3 group:NamedReference  4 serviceAccount:ServiceAccountSubject

ServiceAccountSubject
    1 namespace!  2 name!

ResourcePolicyRule
    1 verbs?[]  2 apiGroups?[]  3 resources?[]  4 clusterScope:bool  5 namespaces?[]

NonResourcePolicyRule
    1 verbs?[]  6 nonResourceURLs?[]

FlowStatus
    1 conditions[]:FlowCondition

FlowCondition
    1 type  2 status  3 lastTransitionTime!:time  4 reason  5 message

PriorityLevelConfiguration
    1 metadata:ObjectMeta  2 spec:PriorityLevelConfigurationSpec  3 status:FlowStatus

PriorityLevelConfigurationSpec
    1 type!  2 limited:LimitedPriorityLevel  3 exempt:ExemptPriorityLevel

LimitedPriorityLevel
    1 nominalConcurrencyShares?:int  2 limitResponse:LimitResponse  3 lendablePercent!:int  4 borrowingLimitPercent!:int

ExemptPriorityLevel
    1 nominalConcurrencyShares!:int  2 lendablePercent!:int

LimitResponse
    1 type!  2 queuing:QueuingConfiguration

QueuingConfiguration
    1 queues!:int  2 handSize!:int  3 queueLengthLimit!:int

CertificateSigningRequest
    1 metadata:ObjectMeta  2 spec:CertificateSigningRequestSpec  3 status:CertificateSigningRequestStatus

CertificateSigningRequestSpec
    1 request!:bytes  2 username  3 uid  4 groups[]  5 usages[]  6 extra{}:strings  7 signerName!
    8 expirationSeconds!:int

CertificateSigningRequestStatus
    1 conditions[]:CertificateSigningRequestCondition  2 certificate:bytes

CertificateSigningRequestCondition
    1 type!  2 reason  3 message  4 lastUpdateTime!:time  5 lastTransitionTime!:time  6 status!
"""
