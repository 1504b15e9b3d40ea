"""The steps that prevent dangers after the API servers have started, and before the controllers do.

What `--prevent-dangers` does and does not do:

- It needs kubeadm's restore steps; other plans say why they cannot.
- A binding or service account that was deleted since the backup is deleted again, even if that deletion was the
  accident. The objects that it owns stay. Kubernetes' own bindings are not deleted again, nor are accounts that were
  deleted together with their workload or namespace.
- If an upgrade or an earlier restore may have removed a binding or an account, or the comparison skipped an object that
  could explain its absence, Holdfast does not delete it again. Review it yourself.
- Running kubelets and operators can act before these steps.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import islice

from holdfast.common.text.figures import plural
from holdfast.common.timeouts import TIMEOUT_MARGIN_S
from holdfast.models.restore import NodeCommand, RestorePlan, RestoreStep
from holdfast.restore.impact.rules.changes import Effect, Prevention
from holdfast.restore.impact.rules.rules import RULES

SCRIPT = "api_writes"
MAX_PREVENTED = 200
# Takes the place of an HTTP status if the run failed before the step was done.
UNSENT = "unsent"
# Systems Manager limits the size of a command, which includes the script.
_MAX_STEP_BYTES = 12_000
# The controllers are down meanwhile, so a step gives up soon.
_LIMIT_S = 30
# Revocations come first, because the API servers already accept the old tokens.
_TITLES: dict[Prevention, str] = {
    "repeat-revocations": "Revoke again what was revoked since the backup",
    "keep-retain": "Set the volumes' reclaim policy to Retain again",
    "suspend-jobs": "Suspend the Jobs and CronJobs that would run again",
}
_CONTROLLERS, _WRITE_CHECK = "start-controllers", "write-watch"


def obstacle(plan: RestorePlan) -> str:
    """Return why the plan has no place for the steps, or ""."""
    names = {step.name for step in plan.steps}
    if _CONTROLLERS not in names:
        return f"{'Rancher' if plan.rancher else plan.driver} starts the API servers and the controllers together"
    return "" if _WRITE_CHECK in names else f"the nodes of {plan.driver} have no certificate that may write objects"


def preventable(effects: Sequence[Effect]) -> list[Effect]:
    """Return the effects that the steps take on."""
    return list(islice((each for each in effects if 0 < len(_lines(each)) <= _MAX_STEP_BYTES), MAX_PREVENTED))


def with_prevention(plan: RestorePlan, effects: Sequence[Effect]) -> tuple[RestoreStep, ...]:
    """Return the plan's steps, with those for `effects`. They write from the node that later checks writing."""
    writer = plan.step(_WRITE_CHECK).commands[0]
    access = {name: value for name, value in writer.values.items() if name.startswith("api_")}
    steps = []
    for name, title in _TITLES.items():
        batches = _batches([each for each in effects if RULES[each.code].prevention == name])
        for number, batch in enumerate(batches, start=1):
            values = access | {"writes": "\n".join(map(_lines, batch)), "limit_s": str(_LIMIT_S)}
            step = RestoreStep(
                name=name if number == 1 else f"{name}-{number}",
                phase="RestartCluster",
                title=f"{title} ({plural(len(batch), 'object')})",
                script=SCRIPT,
                commands=(NodeCommand(node=writer.node, values=values),),
                timeout_s=_LIMIT_S + TIMEOUT_MARGIN_S,
                done_when="each write has succeeded, or is listed for the outcome",
            )
            steps.append(step)
    place = plan.steps.index(plan.step(_CONTROLLERS))
    return (*plan.steps[:place], *steps, *plan.steps[place:])


def failed_paths(step: RestoreStep, failed: Mapping[str, str]) -> dict[str, str]:
    """Map the object of each failed write to the HTTP status. `failed` is the script's report, by line number."""
    paths: dict[str, str] = {}
    path = ""
    for number, line in enumerate(step.commands[0].values["writes"].split("\n"), start=1):
        method, target, _ = line.split(" ", 2)
        if method != "POST" and target != f"{path}/status":  # these belong to the write before them
            path = target
        if str(number) in failed:
            paths.setdefault(path, failed[str(number)])
    return paths


def unsent_paths(step: RestoreStep) -> dict[str, str]:
    """Like `failed_paths`, for a step that is not done."""
    lines = step.commands[0].values["writes"].split("\n")
    return failed_paths(step, {str(number): UNSENT for number in range(1, len(lines) + 1)})


def _lines(effect: Effect) -> str:
    return "\n".join(" ".join(write) for write in effect.writes)


def _batches(effects: Sequence[Effect]) -> Iterator[list[Effect]]:
    batch: list[Effect] = []
    size = 0
    for effect in effects:
        if batch and size + len(_lines(effect)) > _MAX_STEP_BYTES:
            yield batch
            batch, size = [], 0
        batch.append(effect)
        size += len(_lines(effect)) + 1
    if batch:
        yield batch
