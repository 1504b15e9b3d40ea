"""oc adm: certificate approve, certificate deny."""

import argparse
import sys

from doubles.oc.arguments import resolve_kind
from doubles.oc.client import Api
from doubles.oc.failures import ApiStatusError, OcError

_VERDICTS = {"approve": ("Approved", "approved", "approve"), "deny": ("Denied", "denied", "deny")}
_MAX_ATTEMPTS = 10


def adm(api: Api, options: argparse.Namespace) -> None:
    match options.words[1:]:
        case ["certificate", ("approve" | "deny") as verdict, *names] if names:
            for name in names:
                _decide(api, name.removeprefix("csr/"), verdict)
        case words:
            raise OcError(f'error: unknown command "{" ".join(words)}" for "oc adm"')


def help_text(words: list[str]) -> str:
    """Return the help of the deepest known command. An unknown subcommand gets its parent's help."""
    if words[0] == "adm":
        return "Available Commands:\n  certificate\n\nUsage:\n  oc adm [options]\n"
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
