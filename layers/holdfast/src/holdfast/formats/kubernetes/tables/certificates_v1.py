"""Overrides for pod certificate requests, which lost two fields. (Source: `k8s.io/api/certificates/v1`.)"""

MESSAGES = """
PodCertificateRequestSpec
    1 signerName!  2 podName!  3 podUID!  4 serviceAccountName!  5 serviceAccountUID!  6 nodeName!  7 nodeUID!
    8 maxExpirationSeconds!:int  11 unverifiedUserAnnotations{}  12 stubPKCS10Request?:bytes
"""
