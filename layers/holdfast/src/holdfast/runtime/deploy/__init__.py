"""Deploy template.yaml to AWS, for `holdfast deploy`.

Artifacts are uploaded to a bucket. A change set previews the result and is executed once the user confirms.
"""
