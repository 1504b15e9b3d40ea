"""Routes. (Source: `github.com/openshift/api`, route/v1.)"""

MESSAGES = """
Route
    1 metadata:ObjectMeta  2 spec:RouteSpec  3 status:RouteStatus

RouteSpec
    1 host  2 path  3 to:RouteTargetReference  4 alternateBackends[]:RouteTargetReference  5 port:RoutePort
    6 tls:TLSConfig  7 wildcardPolicy  8 subdomain  9 httpHeaders:RouteHTTPHeaders

RouteTargetReference
    1 kind!  2 name!  3 weight?:int

RoutePort
    1 targetPort!:intstr

TLSConfig
    1 termination!  2 certificate  3 key  4 caCertificate  5 destinationCACertificate  6 insecureEdgeTerminationPolicy
    7 externalCertificate:LocalObjectReference

RouteHTTPHeaders
    1 actions:RouteHTTPHeaderActions

RouteHTTPHeaderActions
    1 response?[]:RouteHTTPHeader  2 request?[]:RouteHTTPHeader

RouteHTTPHeader
    1 name!  2 action:RouteHTTPHeaderActionUnion

RouteHTTPHeaderActionUnion
    1 type!  2 set:RouteSetHTTPHeader

RouteSetHTTPHeader
    1 value!

RouteStatus
    1 ingress[]:RouteIngress

RouteIngress
    1 host  2 routerName  3 conditions[]:RouteIngressCondition  4 wildcardPolicy  5 routerCanonicalHostname

RouteIngressCondition
    1 type!  2 status!  3 reason  4 message  5 lastTransitionTime!:time
"""
