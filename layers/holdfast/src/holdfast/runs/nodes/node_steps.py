"""Starting and polling steps on nodes. The state machine loops and sleeps between polls."""

import logging
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import partial

from pydantic import BaseModel, ValidationError

from holdfast import distributions
from holdfast.adapters.transports.base import (
    CAPTURE_KEY_PREFIX,
    Running,
    Transport,
    connect_in_parallel,
    runs_in_parallel,
)
from holdfast.common.naming import step_key
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.command import Command, CommandResult
from holdfast.models.node import NodeStep, StepFailure
from holdfast.models.text import sanitize
from holdfast.runs.rules.lost_nodes import UNREACHABLE_TIMEOUT

_LOG = logging.getLogger(__name__)
# Queries give up after this many failed polls, so that a backup can continue without a node that is down.
MAX_MISSES = 3
# A query that someone waits for gives up sooner: once it has spent a connection timeout on the node.
CONNECT_TIMEOUT = timedelta(seconds=10)
# How long such a query waits for an agent. Systems Manager keeps a dead machine's commands pending for minutes.
_ACCEPT_TIMEOUT_S = 30
# How long to wait beyond a step's own timeout. Systems Manager alone may take two minutes to deliver a command.
GRACE = timedelta(minutes=5)
MAX_ATTEMPTS = 3
# The time limit for one poll. The Lambda function times out after five minutes, and one hanging node can take almost
# two minutes.
POLL_TIME_LIMIT = timedelta(seconds=45)
# How many more times to poll short steps within one invocation, and how long each of those polls may block. Polling
# again is faster than waiting for the next invocation.
REPOLLS = 2
REPOLL_WAIT_S = 5
_SIGNAL_EXIT_BASE = 128

# Each step's command, and a function that returns its result or raises its error.
type _Calls = Iterator[tuple[Command, Callable[[], Running | CommandResult]]]


@dataclass
class PollResult:
    """The result of one poll, by node."""

    waiting: list[NodeStep] = field(default_factory=list)
    done: dict[str, CommandResult] = field(default_factory=dict)
    failed: dict[str, HoldfastError] = field(default_factory=dict)
    running: dict[str, Running] = field(default_factory=dict)
    missed: dict[str, TransientError] = field(default_factory=dict)  # why a waiting step could not be polled


def new_step(node: str, run_id: str, phase: str, name: str, now: datetime, *, attempt: int = 1) -> NodeStep:
    return NodeStep(node=node, key=step_key(run_id, phase, name, attempt), since=now, attempt=attempt)


def poll_steps(
    transport: Transport,
    steps: tuple[NodeStep, ...],
    command_of: Callable[[str], Command],
    now: datetime,
    *,
    wait_for_node: bool = True,
    clock: Callable[[], datetime] | None = None,
) -> PollResult:
    """Start or poll each step. A permanent error fails only its node.

    An unreachable node fails after UNREACHABLE_TIMEOUT if `wait_for_node` is set, otherwise after MAX_MISSES polls. If
    nodes are polled in turn and `clock` is given, polling stops after POLL_TIME_LIMIT, and the next poll starts with
    the remaining steps.
    """
    polled = PollResult()
    started = time.monotonic()
    connect_in_parallel(transport, [step.node for step in steps])
    is_parallel = len(steps) > 1 and runs_in_parallel(transport)
    calls = (_calls_at_once if is_parallel else _calls_in_turn)(transport, steps, command_of)
    for number, step in enumerate(steps):
        if clock and not is_parallel and clock() - now > POLL_TIME_LIMIT:
            polled.waiting[:0] = steps[number:]
            break
        command, get_result = next(calls)
        try:
            result = get_result()
        except TransientError as error:
            _record_miss(polled, step, error, now, wait_for_node=wait_for_node)
        except HoldfastError as error:
            polled.failed[step.node] = error
        else:
            if isinstance(result, CommandResult):
                polled.done[step.node] = result
            elif now - step.since > timedelta(seconds=command.timeout_s) + GRACE:
                transport.cancel(step.node, step.key)
                polled.failed[step.node] = _timeout_error(step, command)
            else:
                polled.running[step.node] = result
                polled.waiting.append(
                    step.model_copy(update={"handle": result.handle, "misses": 0, "away_since": result.silent_since})
                )
        _log_step(step, polled, (now - step.since).total_seconds() + time.monotonic() - started)
    return polled


def _calls_in_turn(transport: Transport, steps: tuple[NodeStep, ...], command_of: Callable[[str], Command]) -> _Calls:
    for step in steps:
        command = command_of(step.node)
        yield command, partial(_run_step, transport, step, command)


def _calls_at_once(transport: Transport, steps: tuple[NodeStep, ...], command_of: Callable[[str], Command]) -> _Calls:
    """Only the transport is called from other threads, and all those calls have ended when this returns."""
    calls = list(_calls_in_turn(transport, steps, command_of))
    with ThreadPoolExecutor(len(calls), "node-step") as pool:
        return iter([(command, pool.submit(call).result) for command, call in calls])


def _run_step(transport: Transport, step: NodeStep, command: Command) -> Running | CommandResult:
    if step.replaces and not step.handle:
        transport.cancel(step.node, step.replaces)
    return transport.run(step.node, step.key, command, step.handle)


def _log_step(step: NodeStep, polled: PollResult, seconds: float) -> None:
    """Log how a step has ended. Its output may hold user data, and captures succeed every minute."""
    error = polled.failed.get(step.node) or polled.missed.get(step.node)
    result = polled.done.get(step.node)
    if error:
        _LOG.debug("step %s on %s: %s after %.2f s: %s", step.key, step.node, error.code, seconds, error.message)
    elif result and (result.exit_code or not step.key.startswith(CAPTURE_KEY_PREFIX)):
        _LOG.debug("step %s on %s: exit code %d after %.2f s", step.key, step.node, result.exit_code, seconds)


def poll_short_steps(
    transport: Transport,
    steps: tuple[NodeStep, ...],
    command_of: Callable[[str], Command],
    clock: Callable[[], datetime],
    *,
    wait_for_node: bool = True,
) -> PollResult:
    """Poll short steps, and poll again immediately if some are still running.

    Nodes that are polled side by side wait from the first poll on. Otherwise that one only starts the steps, and those
    with a handle (a Systems Manager command id) are not polled again, because that service is rate-limited.
    """
    is_parallel, blocking = runs_in_parallel(transport), with_blocking_polls(command_of, REPOLL_WAIT_S)
    poll = partial(poll_steps, transport, wait_for_node=wait_for_node, clock=clock)
    polled = poll(steps, blocking if is_parallel else command_of, clock())
    for _ in range(REPOLLS - 1 if is_parallel else REPOLLS):
        running = (each for each in polled.waiting if each.node in polled.running)
        direct = tuple(each for each in running if is_parallel or not each.handle)
        if not direct:
            break
        repolled = poll(direct, blocking, clock())
        others = [each for each in polled.waiting if each not in direct]
        polled = PollResult(
            waiting=others + repolled.waiting,
            done=polled.done | repolled.done,
            failed=polled.failed | repolled.failed,
            running=repolled.running,
            missed=polled.missed | repolled.missed,
        )
    return polled


def give_up_on_unreachable(polled: PollResult, now: datetime) -> None:
    """Fail the nodes that have been unreachable for a connection timeout, instead of polling them again."""
    for step in [each for each in polled.waiting if each.node in polled.missed and not each.handle]:
        error = polled.missed[step.node]
        if error.code != "node_step_lost" and now - (step.away_since or now) >= CONNECT_TIMEOUT:
            polled.waiting.remove(step)
            polled.failed[step.node] = error
    for step in [each for each in polled.waiting if each.node in polled.running]:
        silent_since = polled.running[step.node].silent_since
        if silent_since and (now - silent_since).total_seconds() >= _ACCEPT_TIMEOUT_S:
            polled.waiting.remove(step)
            polled.failed[step.node] = TransientError(
                "node_unreachable",
                f"{step.node}: no agent accepted the command within {_ACCEPT_TIMEOUT_S} s",
                hint="Check that the machine and its agent are running: systemctl status amazon-ssm-agent",
            )


def with_blocking_polls(command_of: Callable[[str], Command], poll_wait_s: int) -> Callable[[str], Command]:
    """Return the same commands, with polls that block for up to `poll_wait_s`."""
    return lambda node: replace(command_of(node), poll_wait_s=poll_wait_s)


def _record_miss(
    polled: PollResult, step: NodeStep, error: TransientError, now: datetime, *, wait_for_node: bool
) -> None:
    """Record a failed poll. If the step's process is gone, the next poll restarts it under the same key."""
    unreachable_since = step.away_since or now
    timed_out = now - unreachable_since > UNREACHABLE_TIMEOUT if wait_for_node else step.misses + 1 >= MAX_MISSES
    if step.misses and timed_out:
        polled.failed[step.node] = error
        return
    handle = "" if error.code == "node_step_lost" else step.handle
    changes = {"handle": handle, "misses": step.misses + 1, "away_since": unreachable_since}
    polled.waiting.append(step.model_copy(update=changes))
    polled.missed[step.node] = error


def _timeout_error(step: NodeStep, command: Command) -> PermanentError:
    return PermanentError(
        "node_step_timeout",
        f"{step.node}: the step did not finish within {command.timeout_s} s and was stopped",
        hint="Check the node's load and disk.",
    )


def parse_step_report[R: BaseModel](node: str, result: CommandResult, kind: type[R]) -> R:
    """Parse the JSON report of a node script, or raise the failure that it reports.

    Also raises PermanentError `node_output_truncated`, `node_step_timeout` or `node_script_failed`, and TransientError
    `node_answer_lost` if the script succeeded but its report is missing.
    """
    if result.truncated:
        raise PermanentError("node_output_truncated", f"{node}: the script's output was truncated")
    if result.exit_code == 124:
        raise PermanentError(
            "node_step_timeout", f"{node}: the step did not finish within its time limit", hint=_last_output(result)
        )
    failed = result.exit_code != 0
    try:
        output: R | StepFailure = (StepFailure if failed else kind).model_validate_json(result.stdout)
    except ValueError, ValidationError:
        if failed:
            raise PermanentError(
                "node_script_failed", f"{node}: {_describe_exit(result)}", hint=_last_output(result)
            ) from None
        text = (
            f"{node}: the step succeeded, but its report did not arrive; got {sanitize(result.stdout.strip(), 100)!r}"
        )
        raise TransientError("node_answer_lost", text, hint=_last_output(result)) from None
    if isinstance(output, StepFailure):
        family, hint = distributions.FAILURES.get(output.code, (PermanentError, ""))
        raise family(output.code, f"{node}: {output.message}", hint=hint or _last_output(result))
    return output


def _describe_exit(result: CommandResult) -> str:
    """Describe the exit of a script that left no report. Shells add 128 to a signal's number."""
    if result.exit_code > _SIGNAL_EXIT_BASE:
        return f"the step was killed before it finished (exit code {result.exit_code})"
    output = sanitize(result.stdout.strip(), 100)
    return f"the step failed with exit code {result.exit_code}" + (f": {output}" if output else "")


def _last_output(result: CommandResult) -> str:
    """Return the last line of standard error as a hint."""
    lines = [line for line in result.stderr.splitlines() if line.strip()]
    return f"Last output: {sanitize(lines[-1].strip(), 300)}" if lines else ""
