"""EndpointSlices. (Source: `k8s.io/api/discovery/v1`.)"""

MESSAGES = """
EndpointSlice
    1 metadata:ObjectMeta  2 endpoints?[]:Endpoint  3 ports?[]:EndpointPort  4 addressType!

Endpoint
    1 addresses?[]  2 conditions:EndpointConditions  3 hostname!  4 targetRef:ObjectReference  5 deprecatedTopology{}
    6 nodeName!  7 zone!  8 hints:EndpointHints

EndpointConditions
    1 ready!:bool  2 serving!:bool  3 terminating!:bool

EndpointHints
    1 forZones[]:NamedHint  2 forNodes[]:NamedHint

NamedHint
    1 name!

EndpointPort
    1 name!  2 protocol!  3 port!:int  4 appProtocol!
"""
