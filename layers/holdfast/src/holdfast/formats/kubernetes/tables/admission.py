"""Webhooks and admission policies. (Source: `k8s.io/api/admissionregistration/v1`.)"""

MESSAGES = """
ValidatingWebhookConfiguration
    1 metadata:ObjectMeta  2 webhooks[]:ValidatingWebhook

MutatingWebhookConfiguration
    1 metadata:ObjectMeta  2 webhooks[]:MutatingWebhook

ValidatingWebhook
    1 name!  2 clientConfig:WebhookClientConfig  3 rules[]:RuleWithOperations  4 failurePolicy!
    5 namespaceSelector:LabelSelector  6 sideEffects?  7 timeoutSeconds!:int  8 admissionReviewVersions?[]
    9 matchPolicy!  10 objectSelector:LabelSelector  11 matchConditions[]:MatchCondition

MutatingWebhook
    1 name!  2 clientConfig:WebhookClientConfig  3 rules[]:RuleWithOperations  4 failurePolicy!
    5 namespaceSelector:LabelSelector  6 sideEffects?  7 timeoutSeconds!:int  8 admissionReviewVersions?[]
    9 matchPolicy!  10 reinvocationPolicy!  11 objectSelector:LabelSelector  12 matchConditions[]:MatchCondition

WebhookClientConfig
    1 service:ServiceReference  2 caBundle:bytes  3 url!

ServiceReference
    1 namespace!  2 name!  3 path!  4 port!:int

RuleWithOperations
    1 operations[]  2 +Rule

Rule
    1 apiGroups[]  2 apiVersions[]  3 resources[]  4 scope!

MatchCondition
    1 name!  2 expression!

ValidatingAdmissionPolicy
    1 metadata:ObjectMeta  2 spec:ValidatingAdmissionPolicySpec  3 status:ValidatingAdmissionPolicyStatus

ValidatingAdmissionPolicySpec
    1 paramKind:ParamKind  2 matchConstraints:MatchResources  3 validations[]:Validation  4 failurePolicy!
    5 auditAnnotations[]:AuditAnnotation  6 matchConditions[]:MatchCondition  7 variables[]:MatchCondition

ParamKind
    1 apiVersion  2 kind

MatchResources
    1 namespaceSelector:LabelSelector  2 objectSelector:LabelSelector  3 resourceRules[]:NamedRuleWithOperations
    4 excludeResourceRules[]:NamedRuleWithOperations  7 matchPolicy!

NamedRuleWithOperations
    1 resourceNames[]  2 +RuleWithOperations

Validation
    1 expression!  2 message  3 reason!  4 messageExpression

AuditAnnotation
    1 key!  2 valueExpression!

ValidatingAdmissionPolicyStatus
    1 observedGeneration:int  2 typeChecking:TypeChecking  3 conditions[]:Condition

TypeChecking
    1 expressionWarnings[]:ExpressionWarning

ExpressionWarning
    2 fieldRef!  3 warning!

ValidatingAdmissionPolicyBinding
    1 metadata:ObjectMeta  2 spec:ValidatingAdmissionPolicyBindingSpec

ValidatingAdmissionPolicyBindingSpec
    1 policyName  2 paramRef:ParamRef  3 matchResources:MatchResources  4 validationActions[]

ParamRef
    1 name  2 namespace  3 selector:LabelSelector  4 parameterNotFoundAction!

MutatingAdmissionPolicy
    1 metadata:ObjectMeta  2 spec:MutatingAdmissionPolicySpec

MutatingAdmissionPolicySpec
    1 paramKind:ParamKind  2 matchConstraints:MatchResources  3 variables[]:MatchCondition  4 mutations[]:Mutation
    5 failurePolicy!  6 matchConditions[]:MatchCondition  7 reinvocationPolicy

Mutation
    2 patchType!  3 applyConfiguration:MutationExpression  4 jsonPatch:MutationExpression

MutationExpression
    1 expression

MutatingAdmissionPolicyBinding
    1 metadata:ObjectMeta  2 spec:MutatingAdmissionPolicyBindingSpec

MutatingAdmissionPolicyBindingSpec
    1 policyName  2 paramRef:ParamRef  3 matchResources:MatchResources
"""
