"""Protobuf schemas of Kubernetes' and OpenShift's built-in kinds, in the format that messages.py describes.

Fields that Kubernetes has removed stay in the tables, because old snapshots contain them.
"""
