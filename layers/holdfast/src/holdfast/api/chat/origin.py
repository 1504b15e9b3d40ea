"""Check that a request comes from the chat-endpoint function, which has verified Slack's signature."""

from holdfast.adapters.slack.signature import is_from_endpoint
from holdfast.errors import RefusedError
from holdfast.models.chat import ChatEvent
from holdfast.runs.services import Services


def verify_origin(services: Services, event: ChatEvent, secret: str) -> None:
    """Raise RefusedError `request_refused` unless the endpoint signed the request.

    Without this check, anyone with permission to invoke the chat-worker function could impersonate any user. `secret`
    is the name of the Slack app's secret.
    """
    if event.request is None:
        return
    signing_secrets = [each.get_secret_value() for each in services.credentials.signing_secrets(secret)]
    if not is_from_endpoint(event.signature, event.request.signed_fields, signing_secrets):
        raise RefusedError(
            "request_refused",
            "the request does not come from the chat-endpoint function: its signature does not match the app's signing "
            "secret",
            hint="If the secret was just rotated, retry. Otherwise check in CloudTrail who invoked the function.",
        )
