"""Validate a deployment, build and upload the artifacts, and create the change set."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from holdfast.adapters.aws import outputs_of, tags_of
from holdfast.errors import HoldfastError
from holdfast.restore.records.plan_format import require_safe_update
from holdfast.runtime.deploy.change_set import ChangeSet, change_set, delete_stack
from holdfast.runtime.deploy.decisions import (
    FAILED_STATES,
    check_combination,
    check_name,
    check_partition,
    kind_of_change,
    moves_storage,
    parameters_for,
    read_parameters,
    read_tags,
    refuse_downgrade,
    require_holdfast_stack,
)
from holdfast.runtime.deploy.target import Target
from holdfast.runtime.deploy.uploads import Uploads
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices
from holdfast.runtime.workstation import project, stack_build, template
from holdfast.runtime.workstation.home import Home

# The template parameter for CloudFormation's service role.
ROLE_PARAMETER = "DeploymentRole"


@dataclass(frozen=True)
class DeployRequest:
    """The options of `holdfast deploy`.

    `parameters` and `tags` are `NAME=VALUE` strings. `bucket` defaults to Holdfast's own artifact bucket. A dry run
    uploads only the template, because CloudFormation must read it from S3, and removes the upload afterwards.
    """

    parameters: Sequence[str] = ()
    bucket: str | None = None
    delete_failed: bool = False
    dry_run: bool = False
    tags: Sequence[str] = ()


@contextmanager
def plan_deployment(
    target: Target, home: Home, request: DeployRequest, progress: Callable[[str], None]
) -> Iterator[ChangeSet]:
    """Yield the change set, which takes effect only if the caller executes it. Uploads are kept for reuse.

    Raises `template_missing`, `make_missing`, `build_failed`, `cluster_at_work` and the errors in decisions.py,
    uploads.py and change_set.py.
    """
    check_name(target.stack)
    check_partition(target.caller, target.region)
    project.ensure_copied(home.root)
    source = template.with_build_id(template.read(home.template), home.template.parent)
    declared = source["Parameters"]
    overrides = read_parameters(request.parameters, declared)
    stack = target.find_stack()
    deployed, own = outputs_of(stack or {}).get("Release", ""), template.release_of(source)
    refuse_downgrade(target.stack, deployed, own)
    if own:
        progress(f"release {own}" + (f"; the stack has {deployed}" if deployed else ""))
    previous = {each["ParameterKey"]: each["ParameterValue"] for each in (stack or {}).get("Parameters", ())}
    check_combination(overrides, previous, target.region)
    tags = read_tags(request.tags, tags_of(stack or {}))
    if request.delete_failed and stack and stack["StackStatus"] in FAILED_STATES:
        require_holdfast_stack(target.stack, stack)
        # Reuse the failed stack's parameters, so the user need not repeat them.
        overrides = {name: value for name, value in previous.items() if name in declared} | overrides
        delete_stack(target, progress)
        stack = None
    kind = kind_of_change(target.stack, stack)
    if stack and kind == "UPDATE":
        _require_no_stranded_run(target, stack, progress)
    if kind == "UPDATE" and moves_storage(overrides, previous):
        progress("warning: Storage names another location; Holdfast loses access to the backups you do not copy there")
    content, files = stack_build.build(home.template, home.builds, progress)
    uploads = Uploads(target, request.bucket)
    uploads.prepare(tags)
    keys = stack_build.artifact_keys(files)
    if not request.dry_run:
        uploads.send(files, keys, progress)
    body = template.packaged(content, keys)
    try:
        url = uploads.send_template(body)
        progress("creating the CloudFormation change set")
        parameters = parameters_for(overrides | {template.BUCKET_PARAMETER: uploads.bucket}, declared, stack)
        role = overrides.get(ROLE_PARAMETER, "")
        with change_set(
            target, kind, url, parameters, role=role, tags=tags if tags or request.tags else None
        ) as changes:
            yield changes
    finally:
        if request.dry_run:
            uploads.remove_template(body)


def _require_no_stranded_run(target: Target, stack: Mapping[str, Any], progress: Callable[[str], None]) -> None:
    """A table that cannot be read does not block the deployment, which may be its repair."""
    outputs = outputs_of(stack)
    try:
        require_safe_update(AwsServices(Settings.from_outputs(outputs), target.session, target.endpoint_url))
    except HoldfastError as error:
        if error.code == "cluster_at_work":
            raise
        progress(f"warning: could not check for unfinished restores: {error.message}")
