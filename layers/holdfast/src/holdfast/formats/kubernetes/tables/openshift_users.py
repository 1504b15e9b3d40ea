"""Users, groups, and OAuth clients and tokens. (Source: `github.com/openshift/api`, user/v1 and oauth/v1.)"""

MESSAGES = """
User
    1 metadata:ObjectMeta  2 fullName  3 identities[]  4 groups?[]

Group
    1 metadata:ObjectMeta  2 users?:strings

Identity
    1 metadata:ObjectMeta  2 providerName!  3 providerUserName!  4 user:ObjectReference  5 extra{}

OAuthClient
    1 metadata:ObjectMeta  2 secret  3 additionalSecrets[]  4 respondWithChallenges:bool  5 redirectURIs[]
    6 grantMethod  7 scopeRestrictions[]:ScopeRestriction  8 accessTokenMaxAgeSeconds!:int
    9 accessTokenInactivityTimeoutSeconds!:int

ScopeRestriction
    1 literals[]  2 clusterRole:ClusterRoleScopeRestriction

ClusterRoleScopeRestriction
    1 roleNames?[]  2 namespaces?[]  3 allowEscalation!:bool

OAuthClientAuthorization
    1 metadata:ObjectMeta  2 clientName  3 userName  4 userUID  5 scopes[]

OAuthAccessToken
    1 metadata:ObjectMeta  2 clientName  3 expiresIn:int  4 scopes[]  5 redirectURI  6 userName  7 userUID
    8 authorizeToken  9 refreshToken  10 inactivityTimeoutSeconds:int

OAuthAuthorizeToken
    1 metadata:ObjectMeta  2 clientName  3 expiresIn:int  4 scopes[]  5 redirectURI  6 state  7 userName  8 userUID
    9 codeChallenge  10 codeChallengeMethod
"""
