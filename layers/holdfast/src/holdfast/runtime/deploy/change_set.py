"""Create and inspect a CloudFormation change set, then execute or discard it."""

import logging
import time
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import takewhile
from typing import Any

from botocore.exceptions import ClientError

from holdfast.adapters.aws import error_code, find_stack, outputs_of, tag_list
from holdfast.common.text.figures import plural
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.runtime.deploy.decisions import ChangeKind
from holdfast.runtime.deploy.target import ERRORS, Target
from holdfast.runtime.workstation.stack_build import CAPABILITIES, failure_reasons

# CloudFormation's messages for an empty change set.
_NO_CHANGES = ("didn't contain changes", "No updates are to be performed")
_DONE = ("CREATE_COMPLETE", "UPDATE_COMPLETE")
_DELETION_LIMIT_S = 3600
POLL_S = 2.0
_LOG = logging.getLogger(__name__)
# Each attempt has botocore's own retries. With the pauses, this lasts for more than ten minutes.
_ATTEMPTS, _LONGEST_PAUSE_S = 25, 30.0


@dataclass(frozen=True)
class Change:
    """One resource change. `action` is Add, Modify, Remove, …; `replaced` is true if it will or may be recreated."""

    action: str
    resource: str
    type: str
    replaced: bool


@dataclass
class ChangeSet:
    """A pending change to the stack.

    `needs_update` is false if the stack already matches the template. If only the outputs differ, `needs_update` is
    true and `changes` is empty.
    """

    target: Target
    kind: ChangeKind
    name: str
    stack_id: str
    needs_update: bool = True
    changes: tuple[Change, ...] = ()
    sleep: Callable[[float], None] = field(default=time.sleep, repr=False)
    executed: bool = False

    def execute(self, progress: Callable[[str], None]) -> dict[str, str]:
        """Execute the change set and return the stack's outputs.

        Raises PermanentError `deploy_failed` with the failed resources and reasons, after CloudFormation has rolled
        back.
        """
        client, name = self.target.client("cloudformation"), self.target.stack
        earlier = self.call("read the stack's events", client.describe_stack_events)["StackEvents"]
        try:
            self._start(client)
            events = self._follow(client, str(earlier[0]["EventId"]) if earlier else "", progress)
            stack = self.call(f"describe the stack {name}", client.describe_stacks)["Stacks"][0]
        except HoldfastError as error:
            if self.executed:
                option = "" if name == "holdfast" else f" --stack {name}"
                check = f"The stack continues without this command. To check it later: holdfast doctor{option}"
                error.hint = "\n".join(filter(None, (check, error.hint)))
            raise
        if stack["StackStatus"] not in _DONE:
            raise PermanentError(
                "deploy_failed",
                f"the stack is {stack['StackStatus']}:\n{failure_reasons(stack, events)}",
                hint="fix the cause, then run: holdfast deploy --delete-failed"
                if self.kind == "CREATE"
                else "the update was rolled back; fix the cause and deploy again",
            )
        return outputs_of(stack)

    def call(self, action: str, operation: Callable[..., Any], **arguments: str) -> Any:
        """Call an operation on the stack, and outlast transient errors."""
        return patiently(action, partial(operation, StackName=self.stack_id, **arguments), self.sleep)

    def _start(self, client: Any) -> None:
        """A request whose response is lost may have arrived. The token tells CloudFormation that it is repeated."""

        def start(**arguments: str) -> None:
            with suppress(client.exceptions.TokenAlreadyExistsException):
                client.execute_change_set(**arguments)

        token = f"holdfast-{uuid.uuid4().hex}"
        self.executed = True
        try:
            self.call(f"change the stack {self.target.stack}", start, ChangeSetName=self.name, ClientRequestToken=token)
        except PermanentError:
            self.executed = False
            raise

    def _follow(self, client: Any, last_event_id: str, progress: Callable[[str], None]) -> list[Mapping[str, Any]]:
        """Wait until the stack reaches a final state. Return its events after `last_event_id`, newest first."""
        reported: set[str] = set()
        events: list[Mapping[str, Any]] = []
        while True:
            read = partial(_events_since, client, self.stack_id, events[0]["EventId"] if events else last_event_id)
            events[:0] = patiently(f"read the events of the stack {self.target.stack}", read, self.sleep)
            states = {each["LogicalResourceId"]: each["ResourceStatus"] for each in reversed(events)}
            stack_status = next(
                (each["ResourceStatus"] for each in events if each.get("PhysicalResourceId") == self.stack_id), ""
            )
            done = {name for name, state in states.items() if state.endswith("_COMPLETE")}
            if done - reported:
                progress(f"{stack_status.lower().replace('_', ' ')}: {plural(len(done), 'resource')} done")
                reported |= done
            if stack_status and not stack_status.endswith("_IN_PROGRESS"):
                return events
            self.sleep(POLL_S)

    def discard(self, *, is_new_stack: bool) -> None:
        """Discard the change set. With `is_new_stack`, also delete the empty stack that was created for it."""
        client = self.target.client("cloudformation")
        self.call("delete the change set", client.delete_change_set, ChangeSetName=self.name)
        if is_new_stack:
            _delete(client, self.stack_id, self.sleep)


@contextmanager
def change_set(
    target: Target,
    kind: ChangeKind,
    template_url: str,
    parameters: Sequence[Mapping[str, Any]],
    *,
    role: str = "",
    tags: Mapping[str, str] | None = None,
    sleep: Callable[[float], None] = time.sleep,
) -> Iterator[ChangeSet]:
    """Yield a change set, and discard it on exit unless it was executed. `tags` replace the stack's tags.

    Raises PermanentError `deploy_refused` with CloudFormation's reason.
    """
    client = target.client("cloudformation")
    new = target.find_stack() is None
    with ERRORS.translate(f"create a change set for the stack {target.stack}"):
        created = client.create_change_set(
            StackName=target.stack,
            ChangeSetName=f"holdfast-{uuid.uuid4().hex}",
            ChangeSetType=kind,
            TemplateURL=template_url,
            Parameters=parameters,
            Capabilities=CAPABILITIES,
            **({"RoleARN": role} if role else {}),
            **({} if tags is None else {"Tags": tag_list(tags)}),
        )
    pending = ChangeSet(target, kind, created["Id"], created["StackId"], sleep=sleep)
    try:
        _load_changes(client, pending)
        yield pending
    finally:
        if not pending.executed:
            pending.discard(is_new_stack=new)


def _load_changes(client: Any, pending: ChangeSet) -> None:
    """Wait for the change set and record its changes in `pending`."""
    describe = partial(pending.call, "read the change set", client.describe_change_set, ChangeSetName=pending.name)
    while (response := describe())["Status"] in ("CREATE_PENDING", "CREATE_IN_PROGRESS"):
        pending.sleep(POLL_S)
    if response["Status"] != "CREATE_COMPLETE":
        reason = str(response.get("StatusReason", response["Status"]))
        if any(marker in reason for marker in _NO_CHANGES):
            pending.needs_update = False
            return
        with ERRORS.translate("read the change set's events"):
            details = _validation_errors(client, pending)
        raise PermanentError(
            "deploy_refused",
            "\n  ".join([f"CloudFormation rejected the change: {reason}", *details]),
            hint="fix the cause and deploy again; if a deleted stack left a bucket of that name, choose another",
        )
    pages = [response]
    while "NextToken" in pages[-1]:
        pages.append(describe(NextToken=pages[-1]["NextToken"]))
    pending.changes = tuple(_change(each["ResourceChange"]) for page in pages for each in page["Changes"])


def _validation_errors(client: Any, pending: ChangeSet) -> list[str]:
    """Describe each failed validation. CloudFormation reports them only as events of the change set."""
    pages = client.get_paginator("describe_events").paginate(ChangeSetName=pending.name, StackName=pending.stack_id)
    try:
        events = [event for page in pages for event in page.get("OperationEvents", ())]
    except ClientError as error:
        return [f"no details, because cloudformation:DescribeEvents failed: {error_code(error)}"]
    return [
        f"{event.get('LogicalResourceId', 'template')}: {event['ValidationStatusReason']}"
        + (f" (at {event['ValidationPath']})" if event.get("ValidationPath") else "")
        for event in events
        if event.get("ValidationStatusReason") and event.get("ValidationFailureMode") != "WARN"
    ]


def _change(change: Mapping[str, Any]) -> Change:
    replaced = change.get("Replacement", "False") != "False"
    return Change(change["Action"], change["LogicalResourceId"], change["ResourceType"], replaced)


def _events_since(client: Any, stack_id: str, event_id: str) -> list[Mapping[str, Any]]:
    """Return the later events, newest first. Older pages are not requested."""
    pages = client.get_paginator("describe_stack_events").paginate(StackName=stack_id)
    events = (event for page in pages for event in page["StackEvents"])
    return [*takewhile(lambda event: event["EventId"] != event_id, events)]


def delete_stack(target: Target, progress: Callable[[str], None]) -> None:
    """Delete a failed stack. Raises PermanentError `deploy_failed` if a resource cannot be deleted."""
    if stack := target.find_stack():
        progress(f"deleting the stack {target.stack}, which is {stack['StackStatus']}")
        _delete(target.client("cloudformation"), stack["StackId"], time.sleep)


def _delete(client: Any, stack_id: str, sleep: Callable[[float], None]) -> None:
    """Wait until the stack is gone. Detaching functions from a VPC takes up to half an hour."""
    patiently("delete the stack", partial(client.delete_stack, StackName=stack_id), sleep)
    describe = partial(
        patiently, "wait for the stack's deletion, which continues", partial(find_stack, client, stack_id)
    )
    for _ in range(int(_DELETION_LIMIT_S / POLL_S)):
        stack = describe(sleep)
        if not stack or stack["StackStatus"] == "DELETE_COMPLETE":
            return
        if stack["StackStatus"] == "DELETE_FAILED":
            read_events = partial(client.describe_stack_events, StackName=stack_id)
            reasons = failure_reasons(stack, patiently("read the stack's events", read_events, sleep)["StackEvents"])
            raise PermanentError("deploy_failed", f"the stack {stack['StackName']} cannot be deleted:\n{reasons}")
        sleep(POLL_S)
    text = f"the stack {stack_id} is not deleted after an hour"
    raise PermanentError(
        "deploy_failed", text, hint="Check its events in the CloudFormation console, and deploy again."
    )


def patiently[T](action: str, call: Callable[[], T], sleep: Callable[[float], None]) -> T:
    """Repeat a call through throttling and dropped connections. `action` completes "could not …" in an error."""

    def attempt() -> T:
        with ERRORS.translate(action):
            return call()

    for failures in range(_ATTEMPTS - 1):
        try:
            return attempt()
        except TransientError as error:
            if not failures:
                _LOG.warning("warning: %s. Retrying.", error.message)
            sleep(min(POLL_S * 2**failures, _LONGEST_PAUSE_S))
    return attempt()
