"""Overrides for Ingresses stored before Kubernetes 1.22. (Source: `k8s.io/api/networking/v1beta1`.)"""

MESSAGES = """
IngressSpec
    1 backend:IngressBackend  2 tls[]:IngressTLS  3 rules[]:IngressRule  4 ingressClassName!

IngressBackend
    1 serviceName  2 servicePort!:intstr  3 resource:TypedLocalObjectReference

HTTPIngressPath
    1 path  2 backend:IngressBackend  3 pathType!
"""
