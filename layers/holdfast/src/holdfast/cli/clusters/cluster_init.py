"""`holdfast cluster init`: inspect a cluster's hosts, then create its cluster file and secret.

With `--update`, the caller must be able to read the secret of the cluster's key. Without the cluster's file, the
command starts from the registered cluster. All hosts may be blank, for a restore with `--new-hosts`. Workers among them
are added to `transport.workers`; if there are only workers, the nodes stay. Over Systems Manager, they are listed
among the nodes, and `--update` also switches a cluster from another transport.
"""

import os
import re
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import StrEnum
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, cast

import typer

from holdfast.cli.clusters.discover import DEFAULT_SCHEDULE, spec_fields_from_options
from holdfast.cli.clusters.eks import ProfileOption, RegionOption, init_eks
from holdfast.cli.clusters.folder_defaults import with_continuous_backup
from holdfast.cli.clusters.root_shell import (
    Destination,
    IdentityOption,
    SshConfigOption,
    config_options,
    destination,
    open_shell,
    ssh_targets,
)
from holdfast.cli.clusters.service_account import AdminKubeconfig, KubeContextOption, init_with_account
from holdfast.cli.clusters.ssm_hosts import Selection, open_shells, parse_selection
from holdfast.cli.context import Session, session_of
from holdfast.cli.dry_run_option import NOTHING_CHANGED, DryRunOption
from holdfast.cli.output.render import print_note, print_result, spinner
from holdfast.cli.usage.examples import EXAMPLES
from holdfast.common.text.figures import plural
from holdfast.common.text.name_lists import join_all, summarize
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError, TransientError, none_on
from holdfast.fleet.registry.rules.own_ssh import own_ssh_refusal

if TYPE_CHECKING:
    from holdfast.adapters.credentials.writer import SecretWriter
    from holdfast.fleet.registry.new_cluster import Host, NewKey
    from holdfast.models.cluster import ClusterSpec, SshTransport, SsmTransport
    from holdfast.models.node import NodeSurvey


class TransportChoice(StrEnum):
    ssh = "ssh"
    etcd = "etcd"


@dataclass(frozen=True)
class _InspectedHost:
    """A control-plane node. `name` is the host as the operator typed it, or its instance id."""

    name: str
    host: "Host"
    survey: "NodeSurvey"
    run: Callable[[str], bytes]


@dataclass(frozen=True)
class _SurveyedHost(_InspectedHost):
    """A node that is reached over SSH."""

    address: Destination


@dataclass(frozen=True)
class _JumpHost:
    name: str
    address: Destination
    host: "Host"
    run: Callable[[str], bytes]


def init(
    context: typer.Context,
    cluster: Annotated[str, typer.Argument(metavar="ID", help="Id of the new cluster.")],
    more: Annotated[
        list[str] | None,
        typer.Argument(metavar="HOST", help="Additional control-plane nodes, after the one given with --ssh or --ssm."),
    ] = None,
    ssh: Annotated[
        list[str] | None,
        typer.Option("--ssh", metavar="[USER@]HOST", help="Control-plane nodes, reached with your SSH configuration."),
    ] = None,
    ssh_config: SshConfigOption = None,
    identity: IdentityOption = None,
    transport: Annotated[
        TransportChoice,
        typer.Option("--transport", help='How to connect to the cluster; "etcd" supports backups, but not restores.'),
    ] = TransportChoice.ssh,
    driver: Annotated[str, typer.Option("--driver", metavar="NAME", help="Distribution (default: detected).")] = "",
    schedule: Annotated[
        str, typer.Option("--schedule", metavar="CRON", help='Backup schedule in UTC, or "none".')
    ] = DEFAULT_SCHEDULE,
    write: Annotated[Path, typer.Option("--write", metavar="DIR", help="Directory to write ID.yaml to.")] = Path(),
    replace: Annotated[bool, typer.Option("--replace", help="Replace an existing file and secret.")] = False,
    dry_run: DryRunOption = False,
    kubeconfig: Annotated[
        Path | None,
        typer.Option("--kubeconfig", metavar="FILE", help="Admin kubeconfig of a cluster without etcd access."),
    ] = None,
    kube_context: KubeContextOption = "",
    eks: Annotated[str, typer.Option("--eks", metavar="NAME", help="Name or ARN of an Amazon EKS cluster.")] = "",
    eks_region: RegionOption = "",
    eks_profile: ProfileOption = "",
    update: Annotated[
        bool,
        typer.Option("--update", help="Replace an existing cluster's nodes with these hosts, and add any workers."),
    ] = False,
    own_ssh: Annotated[
        bool, typer.Option("--own-ssh", help="Always connect with your own ssh, and install no key (data folder only).")
    ] = False,
    ssm: Annotated[
        list[str] | None,
        typer.Option(
            "--ssm", metavar="ID|KEY=VALUE", help="Control-plane nodes in Systems Manager: instance ids, or their tags."
        ),
    ] = None,
) -> None:
    """Inspect a new cluster's hosts and write its cluster file.

    Detects the distribution. With --ssm, it needs no key, open port or VPC.

    With --ssh, it pins the host keys, authorizes a new SSH key on the hosts and stores it as a
    secret. If that key cannot log in, a data folder uses your own ssh. With --transport etcd it stores a client
    certificate instead.

    For a cluster without etcd access, --kubeconfig creates a ServiceAccount that can only list and stores its token,
    and --eks creates access entries for the stack's roles.
    """
    from holdfast.fleet.registry.etcd_client import known_transport, refuse_existing

    session = session_of(context)
    names = ssh_targets((*(ssh or ()), *(() if ssm else more or ())))
    selection = parse_selection((*ssm, *(more or ()))) if ssm else None
    if not (names or selection or kubeconfig or eks):
        raise typer.BadParameter(
            f"specify the control-plane nodes, for example: {EXAMPLES['cluster init']}; on AWS, pass --ssm with their "
            "instance ids; without access to them, pass --kubeconfig FILE or --eks NAME",
            ctx=context,
        )
    if sum(map(bool, (names, selection, kubeconfig, eks))) > 1:
        raise typer.BadParameter("pass only one of --ssh, --ssm, --kubeconfig and --eks", ctx=context)
    if selection and (ssh_config or identity or transport != TransportChoice.ssh):
        raise typer.BadParameter("--ssh-config, --identity and --transport need --ssh, not --ssm", ctx=context)
    has_hosts = bool(names or selection)
    if (kube_context and not kubeconfig) or ((eks_region or eks_profile) and not eks):
        raise typer.BadParameter(
            "--kube-context needs --kubeconfig; --eks-region and --eks-profile need --eks", ctx=context
        )
    if (driver and (driver == "kubernetes") == has_hosts) or (not names and transport != TransportChoice.ssh):
        raise typer.BadParameter("--kubeconfig and --eks mean driver kubernetes, and only they do", ctx=context)
    if own_ssh and (not names or update or transport != TransportChoice.ssh):
        raise typer.BadParameter("--own-ssh needs --ssh, without --update and --transport", ctx=context)
    if own_ssh and not session.options.data:
        raise own_ssh_refusal()
    if selection:
        session.require_aws("the transport ssm", "Use SSH: holdfast cluster init ID --ssh HOST...")
    if eks_profile:
        from holdfast.cli.login import share_mfa_code

        share_mfa_code(session.options, eks_profile)
    if update:
        session.refuse_missing_folder()
    session.creates_folder = not dry_run
    known_transport(session.services.clusters, cluster)  # refuses an invalid id
    settings = spec_fields_from_options(schedule, "", adopt=False)
    path = write / f"{cluster}.yaml"
    if update:
        if not has_hosts or replace or driver or transport != TransportChoice.ssh or schedule != DEFAULT_SCHEDULE:
            raise typer.BadParameter("--update needs --ssh or --ssm, and changes nothing but the nodes", ctx=context)
        if selection:
            _update_over_ssm(context, path, selection, dry_run=dry_run)
        else:
            config_options(ssh_config, identity)  # refuses an unreadable file
            _update_nodes(context, path, names, _ssh_paths(ssh_config, identity), dry_run=dry_run)
        return
    if path.exists() and not replace:
        raise PermanentError(
            "file_failed",
            f"{path} already exists",
            hint="to change its nodes, pass --update; to replace the file and the secret, pass --replace",
        )
    if eks:
        init_eks(session, path, eks, eks_region, eks_profile, settings, replace=replace, dry_run=dry_run)
        return
    if selection:
        _init_over_ssm(session, path, selection, driver, settings, replace=replace, dry_run=dry_run)
        return
    writer = session.secret_writer()
    secret = f"holdfast/{cluster}/{'backup' if kubeconfig else transport}"
    refuse_existing(writer, secret, replace=replace)
    if kubeconfig:
        api = {"kind": "api", "credentials": secret}
        spec = _spec(path, {"id": cluster, "driver": "kubernetes", "transport": api, **settings})
        admin = AdminKubeconfig(kubeconfig, kube_context)
        init_with_account(session, admin, spec, path, writer, replace=replace, dry_run=dry_run)
        return

    # Do all read-only checks first, so that an unusable host leaves nothing behind.
    may_be_blank = transport is TransportChoice.ssh
    driver, surveyed = _survey(context, names, driver, config_options(ssh_config, identity), may_be_blank=may_be_blank)

    def spec_with(transport_fields: dict[str, object]) -> "ClusterSpec":
        spec = _spec(path, {"id": cluster, "driver": driver, "transport": transport_fields, **settings})
        return with_continuous_backup(spec, [each.survey for each in surveyed]) if session.options.data else spec

    if transport is TransportChoice.ssh:
        setup = _SshSetup(context, surveyed, spec_with, ssh_config, identity, dry_run)
        spec, access = setup.with_own_ssh() if own_ssh else setup.with_key(writer, secret, replace=replace)
    else:
        spec, access = spec_with(_etcd_transport(surveyed, secret)), f"stored the secret {secret}"
        if dry_run:
            access = f"would get an etcd client certificate from {names[0]}, and store it as the secret {secret}"
        else:
            with spinner("storing the credentials"):
                _store_certificate(cluster, writer, secret, surveyed[0].run, replace=replace)
    _write_new_file(session, spec, path, access, surveyed, replace=replace, dry_run=dry_run)


def _write_new_file(
    session: Session,
    spec: "ClusterSpec",
    path: Path,
    access: str,
    hosts: Sequence[_InspectedHost],
    *,
    replace: bool,
    dry_run: bool,
) -> None:
    """Write the cluster file, and print the next steps. `access` says how Holdfast gets to the hosts."""
    from holdfast.cli.files.spec_folder import write_spec

    value = {"cluster": spec, "file": str(path), "secret": getattr(spec.transport, "credentials", "")}
    if dry_run:
        print_result(value | {"dry_run": True}, lambda: _preview(spec, path, access), as_json=session.as_json)
        return
    write_spec(path.parent, spec, replace=replace)
    lines = _view(spec, path, access, is_blank=_are_blank(hosts), count=len(hosts))
    print_result(value, lambda: lines, as_json=session.as_json)


def _init_over_ssm(
    session: Session,
    path: Path,
    selection: Selection,
    driver: str,
    settings: Mapping[str, object],
    *,
    replace: bool,
    dry_run: bool,
) -> None:
    driver, hosts, workers = _inspect_over_ssm(session, path, selection, driver, {})
    _check_control_plane(driver, hosts or workers, may_be_blank=True, option="--ssm")
    if workers:
        print_note(f"note: backups leave out the workers: {summarize(each.name for each in workers)}")
    machines = {"tags": selection.tags} if selection.tags else {"nodes": _ssm_nodes(hosts, {})}
    spec = _spec(path, {"id": path.stem, "driver": driver, "transport": {"kind": "ssm", **machines}, **settings})
    access = "Holdfast will run its commands through Systems Manager, so it has stored no key"
    _write_new_file(session, spec, path, access, hosts, replace=replace, dry_run=dry_run)


def _update_over_ssm(context: typer.Context, path: Path, selection: Selection, *, dry_run: bool) -> None:
    from holdfast.cli.files.node_list import with_node_list, with_transport

    session = session_of(context)
    path, text, before = _read_for_update(context, path)
    if before.objects_only or before.transport.hosted_namespace:
        raise typer.BadParameter(f"--update needs a cluster with nodes of its own, not {before.id}", ctx=context)
    route, listed = _ssm_route(before), before.transport.instances
    _, hosts, workers = _inspect_over_ssm(session, path, selection, before.driver, route)
    adds_workers = not hosts and bool(selection.instances and listed)
    if not adds_workers:
        _check_control_plane(before.driver, hosts or workers, may_be_blank=True, is_update=bool(hosts), option="--ssm")
    nodes = _ssm_nodes([*hosts, *workers], listed)
    if adds_workers:
        kept = [{"name": name, "instance": instance} for name, instance in listed.items()]
        nodes = [*kept, *(node for node in nodes if node not in kept)]
    if selection.instances and listed:
        text = with_node_list(text, str(path), nodes)
    else:
        machines = {"tags": selection.tags} if selection.tags else {"nodes": nodes}
        text = with_transport(text, str(path), {"kind": "ssm", **machines, **route})
    if dropped := [each.name for each in before.transport.listed_workers]:
        print_note(f"warning: the file no longer lists the workers that were reached over SSH: {summarize(dropped)}")
    _write_updated_file(session, before, path, text, is_blank=bool(hosts) and _are_blank(hosts), dry_run=dry_run)


def _inspect_over_ssm(
    session: Session, path: Path, selection: Selection, driver: str, route: Mapping[str, object]
) -> tuple[str, list[_InspectedHost], list[_InspectedHost]]:
    """Return the distribution, the hosts for the control plane, and the workers."""
    from holdfast.restore.plan.rules.hosts.joined import is_joined_worker

    nodes = [{"name": instance, "instance": instance} for instance in selection.instances]
    machines = {"tags": selection.tags} if selection.tags else {"nodes": nodes}
    unchecked = _spec(path, {"id": path.stem, "driver": "other", "transport": {"kind": "ssm", **machines, **route}})
    shells = open_shells(session, cast("SsmTransport", unchecked.transport))
    driver, hosts = _inspect(shells, driver, may_have_workers=True)
    workers = [each for each in hosts if is_joined_worker(each.survey)]
    return driver, [each for each in hosts if each not in workers], workers


def _ssm_nodes(hosts: Sequence[_InspectedHost], listed: Mapping[str, str]) -> list[dict[str, str]]:
    """Return the hosts' entries for the cluster file. The instances that are `listed` there keep their names."""
    from holdfast.fleet.registry.new_cluster import node_name

    names = {instance: name for name, instance in listed.items()}
    return [
        {"name": names.get(each.name) or node_name(each.host, each.survey), "instance": each.name} for each in hosts
    ]


def _ssm_route(spec: "ClusterSpec") -> dict[str, object]:
    """Return the transport's `region` and `role`, which an update keeps."""
    return spec.transport.model_dump(mode="json", include={"region", "role"}, exclude_defaults=True)


@dataclass(frozen=True)
class _SshSetup:
    """Each method returns the cluster, and a sentence on how Holdfast logs in to it."""

    context: typer.Context
    surveyed: Sequence[_SurveyedHost]
    spec_with: "Callable[[dict[str, object]], ClusterSpec]"
    ssh_config: Path | None
    identity: Path | None
    is_dry_run: bool

    def with_key(self, writer: "SecretWriter", secret: str, *, replace: bool) -> "tuple[ClusterSpec, str]":
        """Give the cluster a key of its own. On a data folder, fall back on the user's ssh if that cannot work."""
        from holdfast.fleet.registry.new_cluster import new_key

        if route := next(filter(None, (each.address.unsupported_route for each in self.surveyed)), ""):
            return self.with_own_ssh(route)
        _common_value("user", {each.name: each.address.user for each in self.surveyed})
        runs_here = bool(session_of(self.context).options.data)
        try:
            jump = _jump_host(self.context, self.surveyed, self.ssh_config)
            paths = _ssh_paths(self.ssh_config, self.identity)
            spec = self.spec_with(_ssh_transport(self.surveyed, jump, secret, paths))
            hosts = ", ".join([each.name for each in self.surveyed] + ([jump.name] if jump else []))
            if self.is_dry_run:
                return spec, f"would authorize a new SSH key on {hosts}, and store it as the secret {secret}"
            key = new_key(spec.id)
            with spinner("installing and trying a new key"):
                _install_key(spec, key, self.surveyed, jump, replace=replace, runs_here=runs_here)
        except HoldfastError as error:
            if not runs_here:
                raise
            return self.with_own_ssh(f"a key of its own does not work ({error.message})")
        writer.put(secret, key.secret(), replace=replace)  # last, so that the secret never holds an unusable key
        added = f"added the key {key.comment} ({key.fingerprint}) to ~/.ssh/authorized_keys on {hosts}"
        return spec, f"{added}, and stored the secret {secret}"

    def with_own_ssh(self, reason: str = "") -> "tuple[ClusterSpec, str]":
        from holdfast.runtime.wiring.ssh_access import try_own_ssh

        user = _common_value("user", {each.name: each.address.user for each in self.surveyed})
        nodes = [_own_ssh_node(each, self.surveyed) for each in self.surveyed]
        paths = _ssh_paths(self.ssh_config, self.identity)
        spec = self.spec_with({"kind": "ssh", "user": user, "own_ssh": True, **paths, "nodes": nodes})
        with spinner("trying your ssh without prompts"):
            warning = try_own_ssh(cast("SshTransport", spec.transport))
        if warning:
            print_note(warning)
        because = f", because {reason}" if reason else ""
        return spec, f"Holdfast will log in with your own ssh{because}; it installs nothing on the nodes"


def _ssh_paths(ssh_config: Path | None, identity: Path | None) -> dict[str, str]:
    files = {"ssh_config": ssh_config, "identity": identity}
    return {name: str(path.expanduser().absolute()) for name, path in files.items() if path}


def _paths_for_update(transport: "SshTransport", given: Mapping[str, str], file: Path) -> dict[str, str]:
    """The file's paths are the defaults, but may be those of another machine."""
    stored = transport.model_dump(include={"ssh_config", "identity"})
    readable = {name: path for name, path in stored.items() if os.access(path, os.R_OK)}
    if not transport.own_ssh:
        return {**readable, **given}
    # The hosts must work with the settings that later runs use.
    for name, path in stored.items():
        if path and name not in readable:
            hint = f"Correct transport.{name} in {file}, or put the file back."
            raise InvalidInputError("file_unreadable", f"{path}: cannot read the cluster's {name}", hint=hint)
    return readable


def _own_ssh_node(surveyed: _SurveyedHost, all_hosts: Sequence[_SurveyedHost]) -> dict[str, object]:
    """The address only tells machines apart. Behind a proxy, it may be the same for all, or no host name at all."""
    from holdfast.fleet.registry.new_cluster import ssh_node

    host, port = surveyed.address.host, surveyed.address.port
    name = ssh_node(surveyed.host, surveyed.survey, host, port)["name"]
    is_own = sum((each.address.host, each.address.port) == (host, port) for each in all_hosts) == 1
    is_usable = is_own and re.fullmatch(r"[\w.:-]+", host, re.ASCII)
    return {"name": name, "host": host if is_usable else name, "port": port, "alias": surveyed.name}


def _update_nodes(
    context: typer.Context, path: Path, names: Sequence[str], given_paths: Mapping[str, str], *, dry_run: bool
) -> None:
    from holdfast.cli.files.node_list import with_node_list, with_ssh_paths, with_worker_list
    from holdfast.fleet.registry.listed_workers import is_worker, merged_workers
    from holdfast.fleet.registry.new_cluster import authorize_key, existing_key, new_key, ssh_node
    from holdfast.models.cluster import SshTransport

    session, cluster = session_of(context), path.stem
    path, text, before = _read_for_update(context, path)
    transport = before.transport
    if not isinstance(transport, SshTransport):
        raise typer.BadParameter(f"--update --ssh needs {cluster} over ssh, not over {transport.kind}", ctx=context)
    key, is_new_key = None, False
    if not transport.own_ssh:
        stored = none_on("secret_not_found", lambda: session.services.credentials.ssh_key(transport.credentials))
        key, is_new_key = existing_key(cluster, stored) if stored else new_key(cluster), stored is None
    paths = _paths_for_update(transport, given_paths, path)
    options = config_options(*(Path(paths[name]) if name in paths else None for name in ("ssh_config", "identity")))
    kept_names = {(each.host, each.port): {"name": each.name} for each in transport.nodes}

    def entry(each: _SurveyedHost, config: str = "") -> dict[str, object]:
        """The typed name is an alias only if `config`, which the file will name, has resolved it."""
        address = each.address.host, each.address.port
        fields = ssh_node(each.host, each.survey, *address) if key else _own_ssh_node(each, surveyed)
        alias = {"alias": each.name} if config and config == paths.get("ssh_config") else {}
        return {**fields, **alias, **kept_names.get(address, {})}

    def authorize(each: _SurveyedHost) -> None:
        if key and not dry_run:
            authorize_key(each.name, transport.user, key, each.run, replace=False)

    surveyed = _survey_for_update(context, before, names, options)
    workers = [each for each in surveyed if is_worker(before, entry(each), each.survey)]
    servers = [each for each in surveyed if each not in workers]
    config = transport.ssh_config  # the nodes' aliases need it, so it changes only with them
    if servers:
        _check_control_plane(before.driver, servers, may_be_blank=True, is_update=True)
        text, config = with_ssh_paths(text, str(path), paths), paths.get("ssh_config", "")
    nodes = [entry(each, config) for each in servers] or [each.model_dump(mode="json") for each in transport.nodes]
    text = with_worker_list(text, str(path), merged_workers(transport, nodes, ()))
    text = with_node_list(text, str(path), nodes) if servers else text
    for each in servers:
        authorize(each)
    added = []
    for each in workers:
        try:
            authorize(each)
            added.append(entry(each, config))
        except HoldfastError as error:
            _warn_of_worker(before, each.name, each.address.host, error)
    text = with_worker_list(text, str(path), merged_workers(transport, nodes, added))
    if key and is_new_key and not dry_run:
        session.secret_writer().put(transport.credentials, key.secret(), replace=False)
        print_note(f"the secret {transport.credentials} was missing, so these hosts got a new key")
    _write_updated_file(session, before, path, text, is_blank=bool(servers) and _are_blank(servers), dry_run=dry_run)


def _read_for_update(context: typer.Context, path: Path) -> "tuple[Path, str, ClusterSpec]":
    """Return the cluster's file, its text and its content. Without a file, the registered cluster supplies the text."""
    from holdfast.cli.files.cluster_hints import CLUSTER
    from holdfast.cli.files.spec_file import parse_cluster_spec
    from holdfast.cli.files.spec_folder import spec_text
    from holdfast.cli.files.spec_source import read_source

    clusters, cluster = session_of(context).services.clusters, path.stem
    path = next((each for each in (path, path.with_suffix(".yml")) if each.exists()), path)
    text = read_source(path, CLUSTER)[1] if path.exists() else spec_text(clusters.get(cluster))
    before = parse_cluster_spec(text, str(path))
    if before.id != cluster:
        raise typer.BadParameter(f"--update needs the file of {cluster}, but {path} has {before.id}", ctx=context)
    return path, text, before


def _write_updated_file(
    session: Session, before: "ClusterSpec", path: Path, text: str, *, is_blank: bool, dry_run: bool
) -> None:
    from holdfast.cli.files.node_list import replace_file
    from holdfast.cli.files.spec_file import parse_cluster_spec
    from holdfast.fleet.registry.etcd_client import known_transport

    spec = parse_cluster_spec(text, str(path))
    if not dry_run:
        replace_file(path, text)
    value = {
        "cluster": spec,
        "file": str(path),
        "secret": getattr(spec.transport, "credentials", ""),
        "dry_run": dry_run,
    }
    registered = known_transport(session.services.clusters, spec.id) or before.transport  # the file may be ahead of it
    is_move = set(registered.addresses).isdisjoint(spec.transport.addresses)
    lines = _update_view(before, spec, path, is_move=is_move, is_blank=is_blank, dry_run=dry_run)
    print_result(value, lambda: lines, as_json=session.as_json)


def _update_view(
    before: "ClusterSpec", spec: "ClusterSpec", path: Path, *, is_move: bool, is_blank: bool, dry_run: bool
) -> Iterator[str]:
    from holdfast.common.text.advised_restore import advised_restore
    from holdfast.distributions import planner_of

    old, new = before.transport, spec.transport
    old_names, new_names = old.node_names or old.addresses, new.node_names or new.addresses
    change = f"{path}: {join_all(new_names)}"
    if old_names != new_names:
        change += f", in place of {join_all(old_names)}"
    elif old.addresses != new.addresses:
        change += f", now at {join_all(new.addresses)}"
    if new.listed_workers:
        change += f"; workers: {summarize(each.name for each in new.listed_workers)}"
    if dry_run:
        yield from (f"would write {change}", NOTHING_CHANGED)
        return
    option = " --replace" if is_move else ""
    yield from (f"wrote {change}", "Next:", f"  holdfast cluster apply{option} -f {shlex.quote(str(path))}")
    if is_blank and "new-hosts" in planner_of(spec.driver).modes:
        yield f"  {advised_restore(spec.id, new_hosts=True)}"


def _survey_for_update(
    context: typer.Context, spec: "ClusterSpec", names: Sequence[str], options: Sequence[str]
) -> list[_SurveyedHost]:
    """Log in and survey the hosts. One that fails is left out if it is known to be a worker."""
    from holdfast.adapters.transports.own_ssh import own_ssh
    from holdfast.fleet.registry.listed_workers import known_workers
    from holdfast.fleet.registry.new_cluster import read_host, survey_host

    ssh, surveyed = context.with_resource(own_ssh(names, options)), []
    workers = cache(lambda: known_workers(session_of(context).services, spec))
    for name in names:
        settings = ssh.settings(name)
        try:
            address = destination(name, settings, any_route=spec.transport.uses_own_ssh)
            run = open_shell(ssh, name)
            with spinner(f"inspecting {name}"):
                host, survey = read_host(name, run), survey_host(name, spec.driver, run, check=False)
        except HoldfastError as error:
            if len(names) == 1 or workers().isdisjoint((name.rpartition("@")[2], settings.get("hostname"))):
                raise
            _warn_of_worker(spec, name, settings.get("hostname", name), error)
        else:
            surveyed.append(_SurveyedHost(name, host, survey, run, address))
    return surveyed


def _warn_of_worker(spec: "ClusterSpec", name: str, host: str, error: HoldfastError) -> None:
    if any(each.host == host or each.name == name.rpartition("@")[2] for each in spec.transport.listed_workers):
        outcome = "stays listed as it was, and a restore reconnects it only if it responds by then"
    else:
        outcome = "was not added, so a restore cannot reconnect it"
    print_note(f"warning: the worker {name} {outcome}: {error.message}")


def _survey(
    context: typer.Context, names: Sequence[str], driver: str, options: Sequence[str], *, may_be_blank: bool = False
) -> tuple[str, tuple[_SurveyedHost, ...]]:
    """Log in and survey the hosts, and detect the distribution if the user did not specify one."""
    from holdfast.adapters.transports.own_ssh import own_ssh

    ssh = context.with_resource(own_ssh(names, options))
    any_route = bool(session_of(context).options.data)
    addresses = {name: destination(name, ssh.settings(name), any_route=any_route) for name in names}
    driver, hosts = _inspect({name: open_shell(ssh, name) for name in names}, driver)
    surveyed = tuple(_SurveyedHost(each.name, each.host, each.survey, each.run, addresses[each.name]) for each in hosts)
    _check_control_plane(driver, surveyed, may_be_blank=may_be_blank)
    return driver, surveyed


def _inspect(
    shells: Mapping[str, Callable[[str], bytes]], driver: str, *, may_have_workers: bool = False
) -> tuple[str, list[_InspectedHost]]:
    """Survey the hosts, and detect the distribution unless `driver` names it. Workers do not show a distribution."""
    from holdfast.fleet.registry.new_cluster import driver_for, read_host, survey_host

    with spinner(f"inspecting {plural(len(shells), 'host')}"):
        hosts = [read_host(name, run) for name, run in shells.items()]
        servers = [host for host in hosts if host.drivers or not may_have_workers]
        driver = driver or driver_for(servers or hosts)
        surveys = [survey_host(name, driver, run, check=False) for name, run in shells.items()]
    return driver, list(map(_InspectedHost, shells, hosts, surveys, shells.values(), strict=True))


def _check_control_plane(
    driver: str,
    surveyed: Sequence[_InspectedHost],
    *,
    may_be_blank: bool,
    is_update: bool = False,
    option: str = "--ssh",
) -> None:
    """Raise PermanentError `no_etcd_here` unless the hosts are a control plane.

    `may_be_blank` accepts the replacements of a lost one: hosts of which none has any part of it. For a new cluster,
    they must not be workers either. It also accepts blank machines beside a control plane, as after a reset.
    """
    from holdfast.fleet.registry.new_cluster import omitted_members, require_control_plane, require_member
    from holdfast.runs.rules.blank_machines import is_blank

    surveys, shells = [each.survey for each in surveyed], {each.name: each.run for each in surveyed}
    if may_be_blank and _are_blank(surveyed) and (is_update or all(map(is_blank, surveys))):
        restore = "with --new-hosts" if is_update else "a snapshot"
        names = join_all(list(shells))
        warning = f"warning: there is no control plane on {names}. Backups fail until you restore {restore}."
        print_note(warning)
        return
    blank = [each for each in surveyed if may_be_blank and each.host.installed and is_blank(each.survey)]
    for each in surveyed:
        if each not in blank:
            require_control_plane(each.name, driver, each.survey)
    require_member(surveys)
    if blank:
        names = join_all([each.name for each in blank])
        print_note(f"warning: there is no control plane on {names}, until you replace a member there.")
        return
    with spinner("listing etcd's members"):
        omitted = omitted_members(surveys, driver, shells)
    if omitted:
        names = join_all(omitted)
        print_note(f"warning: etcd also has members on {names}. A restore needs them: name them after {option}.")


def _are_blank(surveyed: Sequence[_InspectedHost]) -> bool:
    return not any(each.survey.etcd or each.survey.apiserver for each in surveyed)


def _jump_host(context: typer.Context, surveyed: Sequence[_SurveyedHost], config: Path | None) -> _JumpHost | None:
    """Log in to the jump host shared by all nodes, if any."""
    from holdfast.adapters.transports.own_ssh import own_ssh
    from holdfast.fleet.registry.new_cluster import read_host

    name = _common_value("jump host", {each.name: each.address.jump for each in surveyed})
    if not name:
        return None
    ssh = context.with_resource(own_ssh([name], (*config_options(config), *surveyed[0].address.jump_options)))
    run = open_shell(ssh, name, as_root=False)
    return _JumpHost(name, destination(name, ssh.settings(name)), read_host(name, run), run)


def _common_value(setting: str, by_host: dict[str, str]) -> str:
    """Return the value common to all hosts. Raises InvalidInputError `ssh_hosts_differ`."""
    if len(set(by_host.values())) > 1:
        values = ", ".join(f"{name}: {value or 'none'}" for name, value in by_host.items())
        raise InvalidInputError(
            "ssh_hosts_differ",
            f"all nodes must have the same {setting}, but these hosts differ ({values})",
            hint="Use the same user and jump host for every host.",
        )
    return next(iter(by_host.values()))


def _ssh_transport(
    surveyed: Sequence[_SurveyedHost], jump: _JumpHost | None, secret: str, paths: dict[str, str]
) -> dict[str, object]:
    from holdfast.fleet.registry.new_cluster import ssh_node

    user = _common_value("user", {each.name: each.address.user for each in surveyed})
    nodes = [ssh_node(each.host, each.survey, each.address.host, each.address.port) for each in surveyed]
    if "ssh_config" in paths:  # its settings apply to the name that the user typed, not to the address
        nodes = [{**node, "alias": each.name} for node, each in zip(nodes, surveyed, strict=True)]
    fields: dict[str, object] = {"kind": "ssh", "user": user, **paths, "credentials": secret, "nodes": nodes}
    if jump:
        address, keys = jump.address, list(jump.host.host_keys)
        fields["jump"] = {"host": address.host, "port": address.port, "user": address.user, "host_keys": keys}
    return fields


def _etcd_transport(surveyed: Sequence[_SurveyedHost], secret: str) -> dict[str, object]:
    from holdfast.fleet.registry.new_cluster import etcd_endpoints

    return {"kind": "etcd", "endpoints": etcd_endpoints([each.survey for each in surveyed]), "credentials": secret}


def _spec(path: Path, fields: dict[str, object]) -> "ClusterSpec":
    """Validate the fields as a cluster file. Raises InvalidInputError `cluster_spec_invalid`."""
    from holdfast.cli.files.spec_file import parse_cluster_spec
    from holdfast.cli.output.as_yaml import yaml_text

    return parse_cluster_spec(yaml_text(fields), str(path))


def _install_key(
    spec: "ClusterSpec",
    key: "NewKey",
    surveyed: Sequence[_SurveyedHost],
    jump: _JumpHost | None,
    *,
    replace: bool,
    runs_here: bool,
) -> None:
    """Authorize the key and try it. If it fails, remove it again. `replace` then removes the cluster's earlier keys."""
    from holdfast.fleet.registry.new_cluster import authorize_key, revoke_key
    from holdfast.runtime.wiring.ssh_access import try_key

    hosts: list[_SurveyedHost | _JumpHost] = [*surveyed, *filter(None, [jump])]

    def authorize(*, replace: bool) -> None:
        for each in hosts:
            options = "restrict,port-forwarding" if each is jump else "restrict"
            authorize_key(each.name, each.address.user, key, each.run, options=options, replace=replace)

    try:
        authorize(replace=False)
        try:
            try_key(cast("SshTransport", spec.transport), key)
        except TransientError as error:
            if runs_here:
                raise
            print_note(
                f"warning: the key could not be tried from here, but the functions may have a route: {error.message}"
            )
    except HoldfastError:
        for each in hosts:
            with suppress(HoldfastError):  # report the first error; the key's private half is discarded
                revoke_key(each.name, each.address.user, key, each.run)
        raise
    if replace:
        authorize(replace=True)


def _store_certificate(
    cluster: str, writer: "SecretWriter", secret: str, run: Callable[[str], bytes], *, replace: bool
) -> None:
    from datetime import UTC, datetime

    from holdfast.cli.clusters.credentials import DEFAULT_VALIDITY_DAYS
    from holdfast.fleet.registry.etcd_client import certificate_script, store_certificate

    data = run(certificate_script(DEFAULT_VALIDITY_DAYS))
    store_certificate(writer, cluster, secret, data, replace=replace, now=lambda: datetime.now(UTC))


def _preview(spec: "ClusterSpec", path: Path, access: str) -> Iterator[str]:
    yield f"would write {path}: {spec.driver} over {spec.transport.kind}, at {', '.join(spec.transport.addresses)}"
    yield access
    yield NOTHING_CHANGED


def _view(spec: "ClusterSpec", path: Path, access: str, *, is_blank: bool, count: int) -> Iterator[str]:
    from holdfast.common.text.import_command import import_command
    from holdfast.distributions import distribution_of

    yield f"wrote {path}: {spec.driver}, {count} control-plane node{'s' * (count != 1)} over {spec.transport.kind}"
    yield access
    if not spec.transport.uses_own_ssh and spec.transport.kind != "ssm":
        yield f"Holdfast connects to {', '.join(spec.transport.addresses)}; to use other addresses, edit {path}"
    yield "Next:"
    yield f"  holdfast cluster apply -f {path}"
    if is_blank:
        yield f"  {import_command(spec.id, distribution_of(spec.driver).companion)}"
    else:
        yield f"  holdfast cluster check {spec.id}"
