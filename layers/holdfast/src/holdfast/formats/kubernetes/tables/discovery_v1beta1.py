"""Overrides for EndpointSlices stored before Kubernetes 1.22. (Source: `k8s.io/api/discovery/v1beta1`.)"""

MESSAGES = """
Endpoint
    1 addresses?[]  2 conditions:EndpointConditions  3 hostname!  4 targetRef:ObjectReference  5 topology{}  6 nodeName!
    7 hints:EndpointHints
"""
