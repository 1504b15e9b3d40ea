"""`holdfast deploy` and `outputs`: deploy Holdfast on AWS, and show the stack's outputs."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import Session, session_of
from holdfast.cli.output.render import console, echo, key_value_table, print_note, print_result, table
from holdfast.cli.usage.windows import require_posix

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.runtime.deploy.change_set import Change, ChangeSet
    from holdfast.runtime.deploy.target import Target

# If CloudFormation replaces one of these resources, the new one does not get the old one's data.
_STATEFUL_TYPES = ("AWS::S3::Bucket", "AWS::DynamoDB::Table", "AWS::KMS::Key")


def deploy(
    context: typer.Context,
    parameter: Annotated[
        list[str] | None,
        typer.Option("--parameter", metavar="NAME=VALUE", help="Template parameter; repeatable."),
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Show the changes without deploying them.")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask for confirmation.")] = False,
    bucket: Annotated[
        str | None, typer.Option(metavar="NAME", help="Artifact bucket (default: holdfast-artifacts-ACCOUNT-REGION).")
    ] = None,
    delete_failed: Annotated[
        bool, typer.Option("--delete-failed", help="Delete and recreate a stack that is stuck in a failed state.")
    ] = False,
    tag: Annotated[
        list[str] | None,
        typer.Option("--tag", metavar="KEY=VALUE", help="Tag for the stack's resources; repeatable. KEY= removes it."),
    ] = None,
) -> None:
    """Deploy Holdfast on AWS, or update it.

    Shows what CloudFormation would change, and asks for confirmation. Omitted parameters and tags keep their values.
    Requires make; Docker and SAM are not needed.
    """
    require_posix("holdfast deploy")

    import boto3

    from holdfast.cli.connection import aws_session
    from holdfast.cli.learn.local import progress_printer
    from holdfast.runtime.deploy.plan import DeployRequest, plan_deployment
    from holdfast.runtime.deploy.target import resolve_target
    from holdfast.runtime.workstation.home import find

    session = session_of(context)
    session.require_aws("holdfast deploy")
    if not (yes or dry_run):
        session.require_interactive(
            "deploy_unattended", hint="pass --dry-run to see the changes, or --yes to deploy them"
        )
    options, progress, home = session.options, progress_printer(), find()
    # A dry run reports a failed stack instead of deleting it.
    request = DeployRequest(
        parameter or (), bucket, delete_failed=delete_failed and not dry_run, dry_run=dry_run, tags=tag or ()
    )
    aws = boto3.Session(botocore_session=aws_session(options).botocore)  # only boto3 has upload_fileobj
    target = resolve_target(aws, options.endpoint_url, options.stack)
    screen = console(stderr=True)
    echo(screen, key_value_table(_target_facts(target, str(home.template))))
    with plan_deployment(target, home, request, progress) as changes:
        outputs = None
        if changes.needs_update and not session.as_json:
            for part in _changes_view(changes):
                echo(screen, part)
        if lost := _lost_resources(changes):  # in every output format
            echo(screen, f"These resources are not deleted, but Holdfast loses access to their data: {', '.join(lost)}")
        if changes.needs_update and not dry_run:
            if not yes:
                _confirm(session, target)
            outputs = _execute(changes, progress)
    change = ("planned" if dry_run else "done") if changes.needs_update else "none"
    value = {
        "deployment": {"account": target.account, "region": target.region, "stack": target.stack, "change": change},
        "changes": changes.changes,
        "outputs": outputs,
    }
    print_result(value, lambda: _summary(target, change, outputs or {}), as_json=session.as_json)


def outputs(context: typer.Context) -> None:
    """Show the stack's outputs: buckets, keys, addresses, roles."""
    from holdfast.adapters.aws import client_config
    from holdfast.cli.connection import aws_session, stack_outputs

    session = session_of(context)
    session.require_aws("holdfast outputs")
    options = session.options
    client = aws_session(options).client("cloudformation", endpoint_url=options.endpoint_url, config=client_config())
    values = stack_outputs(client, options.stack)
    print_result({"outputs": values}, lambda: [key_value_table(sorted(values.items()))], as_json=session.as_json)


def _target_facts(target: "Target", template: str) -> Iterator[tuple[str, str]]:
    yield "account", target.account
    yield "caller", target.caller
    yield "region", target.region
    yield "stack", target.stack
    yield "template", template


def _confirm(session: Session, target: "Target") -> None:
    from holdfast.errors import RefusedError

    question = f"Change the stack {target.stack} in the account {target.account}, {target.region}? Type yes"
    if session.ask(question).strip().lower() != "yes":
        raise RefusedError("deploy_declined", "not confirmed: nothing was deployed")


def _execute(changes: "ChangeSet", progress: Callable[[str], None]) -> dict[str, str]:
    try:
        return changes.execute(progress)
    except KeyboardInterrupt:
        print_note("CloudFormation continues the deployment; to check it later: holdfast deploy")
        raise


def _changes_view(changes: "ChangeSet") -> "Iterator[RenderableType]":
    """Yield the changes. For a new stack, count the resources by type instead of listing about 200 names."""
    yield ""
    if changes.kind == "CREATE":
        kinds = [each.type for each in changes.changes]
        yield table(("NEW", "RESOURCES"), [(str(kinds.count(kind)), kind) for kind in sorted(set(kinds))])
    elif changes.changes:
        yield table(("CHANGE", "RESOURCE", "KIND"), [_row(each) for each in changes.changes])
    else:
        yield "only the stack's outputs change; its resources stay the same"
    yield ""


def _lost_resources(changes: "ChangeSet") -> list[str]:
    return [
        each.resource
        for each in changes.changes
        if each.type in _STATEFUL_TYPES and (each.replaced or each.action == "Remove")
    ]


def _row(change: "Change") -> tuple[str, str, str]:
    return f"{change.action.lower()}{', replaced' if change.replaced else ''}", change.resource, change.type


def _summary(target: "Target", change: str, outputs: Mapping[str, str]) -> "Iterable[RenderableType]":
    if change == "none":
        return [f"the stack {target.stack} is up to date"]
    if change == "planned":
        return ["Nothing was deployed. To deploy, run the same command without --dry-run"]
    stack_option = "" if target.stack == "holdfast" else f" --stack {target.stack}"
    return [
        f"the stack {target.stack} is deployed",
        "",
        key_value_table(sorted(outputs.items())),
        "",
        f"To see these outputs again: holdfast outputs{stack_option}",
        f"To create your first cluster file: holdfast cluster init ID --ssm INSTANCE_ID...{stack_option}",
    ]
