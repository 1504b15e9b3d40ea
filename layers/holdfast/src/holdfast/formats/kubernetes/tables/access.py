"""Roles and their bindings. (Source: `k8s.io/api/rbac/v1`.)"""

MESSAGES = """
Role
    1 metadata:ObjectMeta  2 rules?[]:PolicyRule

ClusterRole
    1 metadata:ObjectMeta  2 rules?[]:PolicyRule  3 aggregationRule:AggregationRule

PolicyRule
    1 verbs?[]  2 apiGroups[]  3 resources[]  4 resourceNames[]  5 nonResourceURLs[]

AggregationRule
    1 clusterRoleSelectors[]:LabelSelector

RoleBinding
    1 metadata:ObjectMeta  2 subjects[]:Subject  3 roleRef:RoleRef

ClusterRoleBinding
    1 metadata:ObjectMeta  2 subjects[]:Subject  3 roleRef:RoleRef

Subject
    1 kind!  2 apiGroup  3 name!  4 namespace

RoleRef
    1 apiGroup!  2 kind!  3 name!
"""
