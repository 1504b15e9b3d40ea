"""ImageStreams and Images. (Source: `github.com/openshift/api`, image/v1.)"""

MESSAGES = """
ImageStream
    1 metadata:ObjectMeta  2 spec:ImageStreamSpec  3 status:ImageStreamStatus

ImageStreamSpec
    1 dockerImageRepository  2 tags[]:TagReference  3 lookupPolicy:ImageLookupPolicy

TagReference
    1 name!  2 annotations?{}  3 from:ObjectReference  4 reference:bool  5 generation?:int
    6 importPolicy:TagImportPolicy  7 referencePolicy:TagReferencePolicy

TagImportPolicy
    1 insecure:bool  2 scheduled:bool  3 importMode

TagReferencePolicy
    1 type!

ImageLookupPolicy
    3 local!:bool

ImageStreamStatus
    1 dockerImageRepository!  2 tags[]:NamedTagEventList  3 publicDockerImageRepository

NamedTagEventList
    1 tag!  2 items?[]:TagEvent  3 conditions[]:TagEventCondition

TagEvent
    1 created!:time  2 dockerImageReference!  3 image!  4 generation!:int

TagEventCondition
    1 type!  2 status!  3 lastTransitionTime!:time  4 reason  5 message  6 generation!:int

Image
    1 metadata:ObjectMeta  2 dockerImageReference  3 dockerImageMetadata!:json  4 dockerImageMetadataVersion
    5 dockerImageManifest  6 dockerImageLayers[]:ImageLayer  7 signatures[]:ImageSignature
    8 dockerImageSignatures[]:bytes  9 dockerImageManifestMediaType  10 dockerImageConfig
    11 dockerImageManifests[]:ImageManifest

ImageLayer
    1 name!  2 size!:int  3 mediaType!

ImageSignature
    1 metadata:ObjectMeta  2 type!  3 content?:bytes  4 conditions[]:SignatureCondition  5 imageIdentity
    6 signedClaims{}  7 created!:time  8 issuedBy:SignatureIssuer  9 issuedTo:SignatureSubject

SignatureCondition
    1 type!  2 status!  3 lastProbeTime!:time  4 lastTransitionTime!:time  5 reason  6 message

SignatureIssuer
    1 +SignatureGenericEntity

SignatureGenericEntity
    1 organization  2 commonName

SignatureSubject
    1 +SignatureGenericEntity  2 publicKeyID!

ImageManifest
    1 digest!  2 mediaType!  3 manifestSize!:int  4 architecture!  5 os!  6 variant
"""
