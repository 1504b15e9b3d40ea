"""`holdfast cluster init --eks` and `holdfast cluster discover --eks`."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace as with_changes
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.clusters.discover_managed import planned_message
from holdfast.cli.clusters.schedule_view import schedule_summary
from holdfast.cli.context import Session
from holdfast.cli.dry_run_option import NOTHING_CHANGED
from holdfast.cli.errors import FAILED
from holdfast.cli.output.render import console, echo, print_result, spinner, table
from holdfast.common.text.figures import plural
from holdfast.errors import HoldfastError, PermanentError, RefusedError

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.adapters.aws_account.base import EksAccount
    from holdfast.fleet.registry.eks import FoundCluster
    from holdfast.models.eks import EksRoles

RegionOption = Annotated[
    str, typer.Option("--eks-region", metavar="REGION", help="Region of the EKS clusters (default: the stack's).")
]
ProfileOption = Annotated[
    str,
    typer.Option("--eks-profile", metavar="NAME", help="AWS profile for the EKS clusters' account, if it is another."),
]


def open_eks(session: Session, region: str, profile: str) -> "tuple[EksAccount, EksRoles]":
    from holdfast.cli.connection import account_of
    from holdfast.cli.login import share_mfa_code

    session.require_aws("registering an EKS cluster")
    share_mfa_code(session.options, profile)
    own = account_of(session.options)
    roles, region = own.eks_roles(session.options.stack), region.strip() or own.region
    return account_of(
        with_changes(session.options, profile=profile or session.options.profile, region=region)
    ).eks, roles


def init_eks(
    session: Session,
    path: Path,
    name: str,
    region: str,
    profile: str,
    settings: Mapping[str, object],
    *,
    replace: bool,
    dry_run: bool,
) -> None:
    """Write the cluster file at `path`. `name` may be an ARN, which is also the name of the context in a kubeconfig."""
    from holdfast.cli.files.spec_folder import write_spec
    from holdfast.fleet.registry.eks import grant_access, inspect_cluster
    from holdfast.models.eks import CLUSTER_ARN

    arn = re.match(CLUSTER_ARN, name := name.strip())
    account, roles = open_eks(session, arn[2] if arn else region, profile)
    found = inspect_cluster(account, roles, arn[4] if arn else name, path.stem, settings)
    if arn and found.eks.arn != name:
        hint = f"Pass --eks-profile with a profile for the account {arn[3]}."
        raise PermanentError("eks_cluster_unknown", f"these credentials find {found.eks.arn}, not {name}", hint=hint)
    if found.spec and not dry_run:
        grant_access(account, found)
        write_spec(path.parent, found.spec, replace=replace)

    def view() -> Iterator[str]:
        yield f"{'would write' if dry_run else 'wrote'} {path}: objects only, through the API of {found.eks.arn}"
        yield from (f"warning: {each}" for each in found.warnings)
        if dry_run:
            yield from ["would create access entries, as these commands do:"] if found.commands else []
            yield from (*(f"  {each}" for each in found.commands), NOTHING_CHANGED)
            return
        for entry in found.missing_access:
            yield f"gave {entry.role} the access policy {entry.policy.rpartition('/')[2]}"
        yield from ("Next:", f"  holdfast cluster apply -f {path}", f"  holdfast backup run {found.cluster_id} --wait")

    value = {"cluster": found.spec, "file": str(path), "access": found.missing_access, "warnings": found.warnings}
    print_result(value | ({"dry_run": True} if dry_run else {}), view, as_json=session.as_json)


def discover_eks(
    session: Session,
    region: str,
    profile: str,
    settings: Mapping[str, object],
    folder: Path | None,
    *,
    yes: bool,
    dry_run: bool,
) -> None:
    from holdfast.cli.files.spec_folder import specs_in
    from holdfast.fleet.registry.eks import find_clusters

    account, roles = open_eks(session, region, profile)
    registered, unreadable = session.services.clusters.readable()
    with spinner(f"reading the EKS clusters in {account.region}"):
        known = (*(specs_in(folder) if folder else ()), *registered)
        clusters = list(find_clusters(account, roles, settings, known, unreadable))
    to_change = [each for each in clusters if each.state == "new" or each.missing_access]
    change = "planned" if to_change else "none"
    if to_change and not (yes or dry_run) and session.is_interactive() and not session.as_json:
        echo(console(stderr=True), _table(clusters))
        action = f"write them to {folder}" if folder else "register them"
        question = f"Let Holdfast back up and restore {plural(len(to_change), 'cluster')}, and {action}? Type yes"
        if session.ask(question).strip().lower() != "yes":
            raise RefusedError("discover_declined", "not confirmed: nothing was changed")
        yes = True
    if to_change and yes and not dry_run:
        clusters = [_register(session, account, each, folder) if each in to_change else each for each in clusters]
        change = "done"
    summary = {
        "planned": planned_message(dry_run=dry_run),
        "none": "nothing to change" if clusters else f"this account has no EKS clusters in {account.region}",
        "done": f"to register one: holdfast cluster apply -f {folder}/ID.yaml"
        if folder
        else "to see them: holdfast status",
    }
    print_result(
        {"region": account.region, "change": change, "clusters": clusters},
        lambda: [*([_table(clusters), ""] if clusters else []), *_notes(clusters), summary[change]],
        as_json=session.as_json,
    )
    if any(each.state == "failed" for each in clusters):
        raise typer.Exit(FAILED)


def _register(session: Session, account: "EksAccount", found: "FoundCluster", folder: Path | None) -> "FoundCluster":
    from holdfast.cli.files.spec_folder import write_spec
    from holdfast.fleet.registry.clusters import apply_cluster
    from holdfast.fleet.registry.eks import failed, grant_access

    is_new = found.state == "new"
    try:
        grant_access(account, found)
        if is_new and found.spec and folder:
            write_spec(folder, found.spec)
        elif is_new and found.spec:
            apply_cluster(session.services, found.spec)
    except HoldfastError as error:
        return failed(found, error)
    return found.model_copy(update={"state": "created" if is_new else found.state, "missing_access": ()})


def _table(clusters: "Sequence[FoundCluster]") -> "RenderableType":
    def row(each: "FoundCluster") -> tuple[str, ...]:
        if each.spec is None:
            return each.name, each.state, "-", "-", "-"
        access = f"{len(each.missing_access)} to create" if each.missing_access else "present"
        return each.name, each.state, each.cluster_id, access, schedule_summary(each.spec)

    return table(("IN EKS", "STATE", "HOLDFAST ID", "ACCESS ENTRIES", "BACKUPS"), map(row, clusters))


def _notes(clusters: "Sequence[FoundCluster]") -> Iterator[str]:
    for each in clusters:
        yield from [f"{each.name} failed: {each.why}"] if each.why else []
        yield from (f"warning: {text}" for text in each.warnings)
