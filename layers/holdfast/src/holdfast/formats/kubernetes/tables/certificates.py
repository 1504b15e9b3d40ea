"""Trust bundles and certificates for pods. (Source: `k8s.io/api/certificates/v1beta1`.)"""

MESSAGES = """
ClusterTrustBundle
    1 metadata:ObjectMeta  2 spec:ClusterTrustBundleSpec

ClusterTrustBundleSpec
    1 signerName  2 trustBundle!

PodCertificateRequest
    1 metadata:ObjectMeta  2 spec:PodCertificateRequestSpec  3 status:PodCertificateRequestStatus

PodCertificateRequestSpec
    1 signerName!  2 podName!  3 podUID!  4 serviceAccountName!  5 serviceAccountUID!  6 nodeName!  7 nodeUID!
    8 maxExpirationSeconds!:int  9 pkixPublicKey?:bytes  10 proofOfPossession?:bytes  11 unverifiedUserAnnotations{}
    12 stubPKCS10Request:bytes

PodCertificateRequestStatus
    1 conditions[]:Condition  2 certificateChain  4 notBefore!:time  5 beginRefreshAt!:time  6 notAfter!:time
"""
