"""Deploy template.yaml to AWS, for `holdfast deploy`. Start with plan.py.

Artifacts are uploaded to a bucket. A change set previews the result and is executed once the user confirms.
"""
