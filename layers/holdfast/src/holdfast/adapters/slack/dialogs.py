"""The dialog in which an approver types the cluster id.

The endpoint opens the dialog, because Slack allows that only within three seconds of the click. The worker then adds a
summary of the plan, or the reason why the user may not approve it. Typed text survives that update because the inputs
keep their ids (docs.slack.dev, "Modal views").
"""

from collections.abc import Iterable

from holdfast.adapters.slack.blocks import Block, Markup, message, plain_text

APPROVE = "approve"
CLUSTER_BLOCK, REASON_BLOCK, INPUT_ACTION = "cluster", "reason", "typed"
_PROMPT = Markup("Approving starts the restore. Type the cluster id to confirm.")
_SELF_APPROVAL_NOTE = Markup(
    "You requested this restore. To approve it yourself, give a reason. Everyone will be notified, and you must "
    "confirm the approval again after a few minutes."
)


def approval(value: str, facts: Iterable[Markup] = (), *, reason: bool = False) -> Block:
    """Build the dialog for a button's `value`. If `reason` is true, add a field to justify a self-approval."""
    lines = (*facts, *((_SELF_APPROVAL_NOTE,) if reason else ()), _PROMPT)
    fields = [
        _input(CLUSTER_BLOCK, "Cluster id"),
        *([_input(REASON_BLOCK, "Why can no one else approve?")] if reason else []),
    ]
    return {
        **_modal(lines),
        "callback_id": APPROVE,
        "private_metadata": value,
        "submit": plain_text("Approve", 24),
        "blocks": [*message(_PROMPT, lines).blocks, *fields],
    }


def _input(name: str, label: str) -> Block:
    element = {"type": "plain_text_input", "action_id": INPUT_ACTION, "max_length": 300}
    return {"type": "input", "block_id": name, "label": plain_text(label, 2000), "element": element}


def refusal(lines: Iterable[Markup]) -> Block:
    """Build a dialog without inputs or a submit button."""
    return _modal(lines)


def _modal(lines: Iterable[Markup]) -> Block:
    return {
        "type": "modal",
        "title": plain_text("Approve a restore", 24),
        "close": plain_text("Close", 24),
        "blocks": [*message(Markup(), lines).blocks],
    }


def submitted_value(view: Block, name: str) -> str:
    """Return the value of a field of a submitted dialog."""
    values = view.get("state", {}).get("values", {})
    return str(values.get(name, {}).get(INPUT_ACTION, {}).get("value") or "")
