"""Summarize why the API server rejected an object, without quoting the object.

Validation errors and webhooks can quote field values, including those of Secrets, so only known phrases are reported.
"""

import re

from holdfast.common.text.name_lists import join_first
from holdfast.objects.rules.manifest import Object

# The code of a read that failed because a conversion webhook did.
CONVERSION_UNAVAILABLE = "conversion_unavailable"
_NAME = r"[\w.:/@-]{0,253}"
_KNOWN_PHRASE = re.compile(
    "|".join(
        (
            rf'admission webhook "{_NAME}" (?:denied the request|does not support dry run)',
            rf'failed calling webhook "{_NAME}"',
            rf"conversion webhook for {_NAME}, Kind=\w{{1,100}} failed",
            rf"ValidatingAdmissionPolicy '{_NAME}' with binding '{_NAME}' denied request",
            r"(?:exceeded|failed|status unknown for) quota: [\w.-]{1,253}",
            r"(?:maximum|minimum) [\w-]{1,40} usage per \w{1,40}",
            rf'violates PodSecurity "{_NAME}"',
            rf'User "{_NAME}" cannot \w{{1,20}} resource "{_NAME}" in API group "{_NAME}"',
            r"attempting to grant RBAC permissions not currently held",
            rf"namespace {_NAME} because it is being terminated",
            rf'(?:namespaces|serviceaccount) "{_NAME}" not found',
            rf"no PriorityClass with name {_NAME} was found",
            r'unknown field "[\w.\[\]-]{1,200}"',
            # From the status and the events of claims and pods.
            rf'(?:RuntimeClass|configmap|persistentvolumeclaim|secret|storageclass[\w.]{{0,20}}) "{_NAME}" not found',
            rf"couldn't find key {_NAME} in (?:ConfigMap|Secret) {_NAME}",
            rf'(?:Back-off pulling|Failed to pull) image "{_NAME}"',
            r"\d+/\d+ nodes are available: [\w {}(),./:'=-]{1,200}?(?=\. |\.?$)|no nodes available to schedule pods",
            r"no persistent volumes available for this claim|waiting for first consumer",
            rf"Waiting for a volume to be created either by the external provisioner '{_NAME}'",
            rf'volume "{_NAME}" already bound to a different claim',
            r"no key could decrypt secret|already exists and is not managed by SealedSecret",
            r"(?:Liveness|Readiness|Startup) probe failed|unable to validate against any security context constraint",
        )
    )
)
# The phrases that report something which is still starting, and how to name that.
_STARTING = (
    (re.compile(r'failed calling webhook "(.*)"'), "webhook {}"),
    (re.compile(r"conversion webhook for (.*?)/.*, Kind=(\w+?)(?:List)? failed"), "the conversion webhook of {1}.{0}"),
    (re.compile(r"status unknown for quota: (.*)"), "the usage of ResourceQuota/{}"),
)
_KNOWN_CAUSE = re.compile("already allocated")
_IMMUTABLE = re.compile("immutable|cannot change roleRef|pod updates may not change|updates to statefulset spec")


def known_phrase(message: str) -> str:
    """Return the part of a message that is known to quote no value, or ""."""
    phrase = _KNOWN_PHRASE.search(message)
    return phrase[0] if phrase else ""


def awaited_in(message: str) -> str:
    """Return what has to start before a failed request can succeed, or "" if waiting would not help."""
    phrase = known_phrase(message)
    return next((name.format(*found.groups()) for pattern, name in _STARTING if (found := pattern.match(phrase))), "")


def rejection_reason(status: int, body: Object) -> str:
    """Return one line from the Status object of a failed write."""
    if phrase := known_phrase(str(body.get("message", ""))):
        return phrase
    match body:
        case {"details": {"causes": list(causes)}}:
            if fields := [_cause(each) for each in causes if isinstance(each, dict) and each.get("field")]:
                return f"invalid: {join_first(fields, 3)}"
    return f"the API server responded with HTTP status {status}"


def _cause(cause: Object) -> str:
    if _IMMUTABLE.search(str(cause.get("message", ""))):
        return f"{cause['field']} (immutable; only a recreated object can have the backup's value)"
    known = _KNOWN_CAUSE.search(str(cause.get("message", "")))
    return f"{cause['field']} ({known[0] if known else cause.get('reason', 'invalid')})"
