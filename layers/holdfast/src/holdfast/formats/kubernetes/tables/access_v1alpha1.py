"""Overrides for the first version of roles and bindings. (Source: `k8s.io/api/rbac/v1alpha1`.)"""

MESSAGES = """
PolicyRule
    1 verbs?[]  3 apiGroups[]  4 resources[]  5 resourceNames[]  6 nonResourceURLs[]

Subject
    1 kind!  2 apiVersion  3 name!  4 namespace
"""
