"""Ingresses, network policies and addresses. (Source: `k8s.io/api/networking/v1`.)"""

MESSAGES = """
Ingress
    1 metadata:ObjectMeta  2 spec:IngressSpec  3 status:IngressStatus

IngressSpec
    1 defaultBackend:IngressBackend  2 tls[]:IngressTLS  3 rules[]:IngressRule  4 ingressClassName!

IngressBackend
    3 resource:TypedLocalObjectReference  4 service:IngressServiceBackend

IngressServiceBackend
    1 name!  2 port:ServiceBackendPort

ServiceBackendPort
    1 name  2 number:int

IngressTLS
    1 hosts[]  2 secretName

IngressRule
    1 host  2 +IngressRuleValue

IngressRuleValue
    1 http:HTTPIngressRuleValue

HTTPIngressRuleValue
    1 paths?[]:HTTPIngressPath

HTTPIngressPath
    1 path  2 backend:IngressBackend  3 pathType?

IngressStatus
    1 loadBalancer:LoadBalancerStatus

IngressClass
    1 metadata:ObjectMeta  2 spec:IngressClassSpec

IngressClassSpec
    1 controller  2 parameters:IngressClassParametersReference

IngressClassParametersReference
    1 apiGroup!  2 kind!  3 name!  4 scope?  5 namespace!

NetworkPolicy
    1 metadata:ObjectMeta  2 spec:NetworkPolicySpec  3 status:NetworkPolicyStatus

NetworkPolicyStatus
    1 conditions[]:Condition

NetworkPolicySpec
    1 podSelector:LabelSelector  2 ingress[]:NetworkPolicyRule  3 egress[]:NetworkPolicyEgressRule  4 policyTypes[]

NetworkPolicyRule
    1 ports[]:NetworkPolicyPort  2 from[]:NetworkPolicyPeer

NetworkPolicyEgressRule
    1 ports[]:NetworkPolicyPort  2 to[]:NetworkPolicyPeer

NetworkPolicyPort
    1 protocol!  2 port!:intstr  3 endPort!:int

NetworkPolicyPeer
    1 podSelector:LabelSelector  2 namespaceSelector:LabelSelector  3 ipBlock:IPBlock

IPBlock
    1 cidr!  2 except[]

IPAddress
    1 metadata:ObjectMeta  2 spec:IPAddressSpec

IPAddressSpec
    1 parentRef:ParentReference

ParentReference
    1 group  2 resource  3 namespace  4 name

ServiceCIDR
    1 metadata:ObjectMeta  2 spec:ServiceCIDRSpec  3 status:ServiceCIDRStatus

ServiceCIDRSpec
    1 cidrs[]

ServiceCIDRStatus
    1 conditions[]:Condition
"""
