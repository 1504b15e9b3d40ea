"""Parse a YAML file into a model, or report every error with its line, column and fix.

A file may have 64 KiB, and no anchors or tags. Every value except `true`, `false`, `null` and whole numbers is a
string, including `no` and `1.5`.
"""

from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from pydantic import BaseModel, ValidationError

from holdfast.cli.files.cluster_hints import CLUSTER
from holdfast.cli.files.file_kind import FileKind
from holdfast.cli.files.spec_problems import FileProblem, describe_errors, empty_sections
from holdfast.cli.files.spec_source import read_source
from holdfast.cli.files.yaml_document import Document, YamlError, read_document
from holdfast.common.schedules.schedule import cron_expression, rate_expression
from holdfast.errors import InvalidInputError
from holdfast.models.cluster import ClusterSpec

# The model treats schedules as plain strings; these functions check that EventBridge supports them.
_SCHEDULE_CHECKS: tuple[tuple[str, str, Callable[[str], str]], ...] = (
    ("schedule", "cron", cron_expression),
    ("schedule", "rate", rate_expression),
    ("version_watch", "every", rate_expression),
)


def load_cluster_spec(path: Path) -> ClusterSpec:
    """Load a cluster file (`-`: stdin).

    Raises InvalidInputError `cluster_file_unreadable`, and the same errors as `parse_cluster_spec`.
    """
    name, text = read_source(path, CLUSTER)
    return parse_cluster_spec(text, name)


def parse_cluster_spec(text: str, name: str) -> ClusterSpec:
    """Parse a cluster file. `name` identifies it in error messages.

    Raises InvalidInputError `cluster_spec_invalid` with one line per error. If the only problem is an invalid schedule,
    the error has a more specific code from common/schedules/schedule.py.
    """
    return parse_file(text, name, CLUSTER, check_document=_cluster_errors)


def parse_file[M: BaseModel](
    text: str,
    name: str,
    kind: FileKind[M],
    *,
    check_document: Callable[[Document], Iterable[FileProblem]] = lambda _: (),
    check_model: Callable[[Document, M], Iterable[FileProblem]] = lambda _document, _spec: (),
) -> M:
    """Parse and validate a file. `check_document` runs before validation, and `check_model` after it.

    Raises InvalidInputError. If all problems in the file have the same code, the error has that code; otherwise it
    has `kind.invalid_code`.
    """
    problems: list[FileProblem] = []
    try:
        document = read_document(text, kind.single_item_hint)
        if kind is CLUSTER and _is_output_of_show(document):
            document = document.section("cluster")
        _reject_kubernetes_resource(document, kind.top_level_hint)
        problems += check_document(document)
        spec = kind.model.model_validate(document.value)
        problems += check_model(document, spec)
        if not problems:
            return spec
    except YamlError as problem:
        problems.append(FileProblem(problem.position, problem.message, problem.hint))
    except ValidationError as error:
        problems += describe_errors(document, error, kind)
    # Raise outside the except blocks: the input may contain a pasted secret, which exception chaining would leak.
    codes = {each.code for each in problems}
    lines = [each.format(name) for each in sorted(problems)]
    code = codes.pop() if len(codes) == 1 else ""
    raise InvalidInputError(code or kind.invalid_code, "\n".join(lines), hint=kind.reference_hint)


def _is_output_of_show(document: Document) -> bool:
    """Return whether `cluster show` printed this. Its other two fields only reflect the state of EventBridge."""
    if not isinstance(document.value, dict) or document.value.keys() != {"cluster", "schedule", "watch"}:
        return False
    for key in ("schedule", "watch"):
        if (state := document.value[key]) is not None and not (isinstance(state, dict) and "cluster_id" in state):
            text = f"{key}: in the output of `cluster show`, this field is ignored"
            raise YamlError(document.locate((key,), of_key=True), text, "edit the fields under `cluster` instead")
    return True


def _reject_kubernetes_resource(document: Document, hint: str) -> None:
    if isinstance(document.value, dict) and "apiVersion" in document.value:
        position = document.locate(("apiVersion",), of_key=True)
        raise YamlError(position, f"this looks like a Kubernetes resource; {hint}")


def _cluster_errors(document: Document) -> Iterator[FileProblem]:
    yield from empty_sections(document, CLUSTER, on=["version_watch"])
    yield from _schedule_errors(document)
    _reject_transport_of_other_driver(document)


def _reject_transport_of_other_driver(document: Document) -> None:
    """Stop before validation, which would ask for the fields of a transport that the driver cannot use."""
    file = document.value if isinstance(document.value, dict) else {}
    transport = file.get("transport")
    kind = transport.get("kind") if isinstance(transport, dict) else None
    if file.get("driver") == "kubernetes" and kind in ("etcd", "ssh", "ssm", "kubernetes"):
        raise YamlError(
            document.locate(("transport", "kind")),
            "transport.kind: driver kubernetes and transport api require each other",
            "to back up the objects, write kind: api; to back up etcd, name the distribution, as in driver: kubeadm",
        )


def _schedule_errors(document: Document) -> Iterator[FileProblem]:
    for section, field, check in _SCHEDULE_CHECKS:
        fields = document.value.get(section) if isinstance(document.value, dict) else None
        expression = fields.get(field) if isinstance(fields, dict) else None
        if isinstance(expression, str):
            try:
                check(expression)
            except InvalidInputError as error:
                position = document.locate((section, field))
                yield FileProblem(position, f"{section}.{field}: {error.message}", error.hint, error.code)
