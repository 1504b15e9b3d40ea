"""oc adm: certificate approve, certificate deny, wait-for-stable-cluster."""

import argparse
import sys
import time
from collections.abc import Callable
from datetime import UTC, datetime

from doubles.oc.arguments import resolve_kind
from doubles.oc.client import Api, Object
from doubles.oc.failures import ApiStatusError, OcError

# The real oc polls every ten seconds, which would slow down the tests.
_POLL_S = 0.5
_VERDICTS = {"approve": ("Approved", "approved", "approve"), "deny": ("Denied", "denied", "deny")}
_MAX_ATTEMPTS = 10


def adm(api: Api, options: argparse.Namespace) -> None:
    match options.words[1:]:
        case ["certificate", ("approve" | "deny") as verdict, *names] if names:
            for name in names:
                _decide(api, name.removeprefix("csr/"), verdict)
        case ["wait-for-stable-cluster"]:
            _wait_until_stable(api, options)
        case words:
            raise OcError(f'error: unknown command "{" ".join(words)}" for "oc adm"')


def help_text(words: list[str]) -> str:
    """Return the help of the deepest known command. An unknown subcommand gets its parent's help."""
    if words[:2] == ["adm", "wait-for-stable-cluster"]:
        options = "    --minimum-stable-period=5m0s\n    --timeout=1h0m0s\n"
        return f"Options:\n{options}\nUsage:\n  oc adm wait-for-stable-cluster [options]\n"
    if words[0] == "adm":
        return "Available Commands:\n  certificate\n  wait-for-stable-cluster\n\nUsage:\n  oc adm [options]\n"
    return f"Usage:\n  oc {words[0]} [options]\n"


def _decide(api: Api, name: str, verdict: str) -> None:
    kind = resolve_kind("csr")
    condition, past_tense, verb = _VERDICTS[verdict]
    for _ in range(_MAX_ATTEMPTS):
        csr = api.get(kind, "", name)
        conditions = csr.setdefault("status", {}).setdefault("conditions", [])
        if any(each["type"] == condition for each in conditions):
            break
        decision = {"reason": f"Kubectl{verb.capitalize()}", "status": "True", "type": condition}
        conditions.append({**decision, "message": f"This CSR was {past_tense} by kubectl certificate {verb}."})
        try:
            api.replace(kind, "", csr, "approval")
            break
        except ApiStatusError as error:
            if error.reason != "Conflict":
                raise
    else:
        raise OcError(f"error: {kind.resource} {name}: too many conflicting updates")
    sys.stdout.write(f"{kind.kubectl_prefix}/{name} {past_tense}\n")


def _wait_until_stable(api: Api, options: argparse.Namespace, clock: Callable[[], float] = time.monotonic) -> None:
    """Wait until every operator has been available, not progressing and not degraded for the minimum period.

    Keeps polling while the API server is unreachable.
    """
    deadline, stable_since = clock() + options.timeout, None
    while True:
        unstable = _unstable_operators(api)
        now = clock()
        if unstable:
            stable_since = None
            sys.stdout.write("".join(f"{each}\n" for each in unstable))
        elif stable_since is None:
            stable_since = now
            sys.stdout.write(f"All clusteroperators became stable at {datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}\n")
        else:
            sys.stdout.write(f"All clusteroperators are still stable after {round(now - stable_since)}s\n")
        sys.stdout.flush()
        if stable_since is not None and now - stable_since >= options.minimum_stable_period:
            sys.stdout.write("All clusteroperators are stable\n")
            return
        if now >= deadline:
            raise OcError("error: timed out waiting for the condition")
        time.sleep(min(_POLL_S, deadline - now))


def _unstable_operators(api: Api) -> list[str]:
    try:
        operators = api.items(resolve_kind("clusteroperator"))
    except OcError as error:
        return [f"failed to list clusteroperators: {error}"]
    reasons_by_name = [(each["metadata"]["name"], _reasons(each)) for each in operators]
    return [f"clusteroperators/{name} is {' and '.join(reasons)}" for name, reasons in reasons_by_name if reasons]


def _reasons(operator: Object) -> list[str]:
    statuses = {each["type"]: each["status"] for each in operator.get("status", {}).get("conditions", [])}
    wanted = (("Available", "True", "unavailable"), ("Progressing", "False", "progressing"))
    return [word for name, good, word in (*wanted, ("Degraded", "False", "degraded")) if statuses.get(name) != good]
