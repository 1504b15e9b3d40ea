"""Slack's requests and messages, and the small Lambda function that receives the requests. Start with endpoint.py.

These modules import only the standard library (enforced in pyproject.toml): Slack waits three seconds for a response,
and loading boto3 and pydantic can take longer.
"""
