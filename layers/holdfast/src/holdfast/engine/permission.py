"""Authorizing API callers and chat users against the stored access file."""

from holdfast.engine.recovery.losses import access_unless_lost
from holdfast.engine.services import Services
from holdfast.errors import RefusedError
from holdfast.models.access import Action, Caller, Decision
from holdfast.planning.access import decide


def authorize(services: Services, caller: Caller, *actions: Action) -> Decision:
    """Return the decision that allows one of the actions. Raises RefusedError `access_denied`."""
    # Without a file, chat callers are denied anyway.
    access = access_unless_lost(services) if caller.kind == "iam" else services.access.get()
    decisions = [decide(access, caller, action) for action in actions]
    allowed = next((each for each in decisions if each.allowed), None)
    if allowed is None:
        raise RefusedError(
            "access_denied",
            decisions[0].reason,
            hint="Ask an admin for access. To see who has which role: holdfast access show",
        )
    return allowed
