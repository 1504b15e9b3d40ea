"""Overrides for objects that were last written before Kubernetes 1.16. (Source: `k8s.io/api/extensions/v1beta1`.)"""

MESSAGES = """
DaemonSetSpec
    1 selector:LabelSelector  2 template:PodTemplateSpec  3 updateStrategy:DeploymentStrategy
    4 minReadySeconds:int  5 templateGeneration:int  6 revisionHistoryLimit!:int
"""
