"""The runbook's first section: download the backup, verify it, and copy it to the nodes."""

import hashlib
import shlex
from collections.abc import Iterator
from typing import NamedTuple

from holdfast.common.naming import MANIFEST, RUN_PLAN, SIGNATURE, run_key
from holdfast.models.restore import NodeCommand, RestorePlan
from holdfast.restore.runbooks.rules.runbook_blocks import MANUAL_DIR, command_group, is_in_folder, shell_code_block
from holdfast.restore.runbooks.rules.runbook_store import DECRYPTION_NOTE

_WORK_DIR = "$HOME/holdfast-restore"
# These commands are pasted on a workstation, which may be a Mac. Its `head` takes no negative count, it may have only
# `shasum`, and its zsh reads a pasted comment as a command.
_HASH_OF_DATABASE = "head -c $(($(wc -c <snapshot.db) - 32)) snapshot.db | sha256sum"
_PORTABLE_SHELL = (
    'command -v sha256sum >/dev/null || sha256sum() { shasum -a 256 "$@"; }',
    '[ -z "${ZSH_VERSION:-}" ] || setopt interactive_comments',
)


class StoredFunctions(NamedTuple):
    """The shell functions that the blocks call, and their key in the snapshots bucket."""

    key: str
    text: str


def prepare(
    plan: RestorePlan,
    functions: StoredFunctions,
    snapshots: str,
    secrets: str,
    store: tuple[str, ...] = (),
    *,
    is_encrypted: bool = False,
) -> Iterator[str]:
    yield "## Prepare"
    source = "the data folder" if is_in_folder(snapshots) else "`aws`"
    yield (
        f"Use one terminal throughout, on the machine with {source}. The downloads contain every Secret of the "
        "cluster, so keep them private."
    )
    yield command_group([*_PORTABLE_SHELL, "umask 077", f'mkdir -p "{_WORK_DIR}"', f'cd "{_WORK_DIR}"'])
    fetch_commands = _commands(plan, "fetch")
    if is_encrypted:
        yield DECRYPTION_NOTE
    if store:
        yield "Point `aws` at the store that has the backups. The settings last for this terminal session:"
        yield shell_code_block("\n".join(store))
    yield from _functions(functions, snapshots)
    if fetch_commands:
        yield from _snapshot(plan, fetch_commands[0], snapshots)
    nodes = tuple(dict.fromkeys(command.node for step in plan.steps for command in step.commands))
    yield (
        f"Copy the files to `{MANUAL_DIR}` on the nodes, with `scp` or any other tool. If the node names do not "
        "resolve, use their addresses."
    )
    lines = []
    for node in nodes:
        needs_snapshot = any(command.node == node for command in fetch_commands)
        lines.append(f"ssh -n root@{node} 'umask 077; mkdir -p {MANUAL_DIR}'")
        lines.append(f"scp -p functions.sh{' snapshot.db' if needs_snapshot else ''} root@{node}:{MANUAL_DIR}/")
    yield command_group(lines)
    yield from prepare_bundles(plan, secrets, is_encrypted=is_encrypted)


def prepare_bundles(plan: RestorePlan, secrets: str, *, is_encrypted: bool) -> Iterator[str]:
    """Yield the instructions for fetching the plan's bundles, if it has any."""
    commands = _commands(plan, "fetch-bundle")
    if not commands:
        return
    yield "In the same terminal, download each node's certificates, keys and manifests:"
    yield from _bucket(secrets, "SECRETS", "the secrets bucket")
    lines = []
    for command in commands:
        compressed = f"bundle-{command.node}.packed"
        target = f"- | decrypt >{compressed}" if is_encrypted else compressed
        lines += [
            f"{_copy_from(secrets, 'SECRETS')}{shlex.quote(plan.bundle_keys[command.node])} {target} &&",
            f"echo '{command.values['bundle_sha256']}  {compressed}' | sha256sum -c - &&",
            f"{_decompress_command(command)} {compressed} >bundle-{command.node}.tar",
        ]
    yield command_group(lines)
    yield "Continue when each node's file is reported as `OK`."
    yield command_group(
        [f"scp -p bundle-{each.node}.tar root@{each.node}:{MANUAL_DIR}/bundle.tar" for each in commands]
    )


def _commands(plan: RestorePlan, name: str) -> tuple[NodeCommand, ...]:
    return next((step.commands for step in plan.steps if step.name == name), ())


def _decompress_command(command: NodeCommand) -> str:
    return "gzip -dc" if command.values.get("compression") == "gzip" else "zstd -dc"


def _copy_from(bucket: str, variable: str) -> str:
    """Return the start of a command that copies from a bucket. The key and the target follow."""
    return f'cp "${variable}/"' if is_in_folder(bucket) else f'aws s3 cp "s3://${variable}/"'


def _bucket(name: str, variable: str, description: str) -> Iterator[str]:
    """Set the bucket variable in a separate block, because the operator may need to edit it."""
    if not name:
        yield f"Replace BUCKET with the name of {description}:"
    elif is_in_folder(name):
        yield "If the data folder has been moved or copied since, correct this path:"
    yield shell_code_block(f"{variable}={shlex.quote(name) if name else 'BUCKET'}")


def _functions(functions: StoredFunctions, bucket: str) -> Iterator[str]:
    yield from _bucket(bucket, "SNAPSHOTS", "the snapshots bucket")
    yield "Download the shell functions that the blocks call, and continue when they are reported as `OK`:"
    sha256 = hashlib.sha256(functions.text.encode()).hexdigest()
    copy = f"{_copy_from(bucket, 'SNAPSHOTS')}{shlex.quote(functions.key)} functions.sh &&"
    yield command_group([copy, f"echo '{sha256}  functions.sh' | sha256sum -c -"])


def _snapshot(plan: RestorePlan, command: NodeCommand, bucket: str) -> Iterator[str]:
    compressed = shlex.quote(plan.snapshot_key.rpartition("/")[2])
    if plan.merged_snapshot:
        added = "the records of the pods that were running" if plan.merged_snapshot.changed else "a raised revision"
        yield (
            f"This run restores its own snapshot: the backup, with {added}. It is "
            "removed after three days; use the backup's runbook then. If the run has a record `later-mixture` in "
            "`steps/` and has swapped the data, the hash and counts in that record replace those on this page."
        )
    copy = _copy_from(bucket, "SNAPSHOTS")
    yield "Download the snapshot:"
    yield command_group(
        [
            f"{copy}{shlex.quote(plan.snapshot_key)} {compressed} &&",
            f"{_decompress_command(command)} {compressed} >snapshot.db",
            "wc -c <snapshot.db",
            _HASH_OF_DATABASE,
            "tail -c 32 snapshot.db | od -An -v -t x1 | tr -d ' \\n'; echo",
        ]
    )
    sha256, size = command.values["sha256"], command.values["raw_size"]
    yield f"Continue when the size is {size} and both hashes are `{sha256}`. Otherwise use another backup."
    yield from _signature(plan, copy)


def _signature(plan: RestorePlan, copy: str) -> Iterator[str]:
    """Yield the signature check.

    The runbook is stored in the same bucket as the backup, so anyone who can forge the backup can forge the runbook's
    hashes too. The public key must therefore come from elsewhere, and the signed hash is compared with the downloaded
    file.
    """
    signed, commands = _plan_signature(plan, copy) if plan.merged_snapshot else _manifest_signature(plan, copy)
    yield (
        f"Verify the signature. First save the installation's public key as `{_WORK_DIR}/public-key.pem`. Use a copy "
        "that you keep away from the backups (from `holdfast backup signing-key`)."
    )
    yield command_group(
        [
            "if [ -f public-key.pem ]; then",
            *commands,
            f"""grep -F "$({_HASH_OF_DATABASE} | cut -d ' ' -f 1)" {signed}""",
            "else echo 'not checked: there is no public-key.pem here'; fi",
        ]
    )
    yield (
        "Continue when it prints `Verified OK` and then a `sha256` line. `Verification Failure` or a "
        "missing line means that someone else wrote this backup: use another one, and find out who writes to the "
        "backups. A backup that predates the signing key has no signature, so you must decide whether to trust it."
    )


def _manifest_signature(plan: RestorePlan, copy: str) -> tuple[str, list[str]]:
    """Return the signed file, and the commands that download and verify it."""
    prefix = shlex.quote(plan.snapshot_key.rpartition("/")[0])
    return MANIFEST, [
        f"{copy}{prefix}/{MANIFEST} {MANIFEST} &&",
        f"{copy}{prefix}/{SIGNATURE} {SIGNATURE} &&",
        rf"""sed -n 's/.*"signature": *"\([^"]*\)".*/\1/p' {SIGNATURE} | openssl base64 -d -A >manifest.der &&""",
        f"openssl dgst -sha256 -verify public-key.pem -signature manifest.der {MANIFEST} &&",
    ]


def _plan_signature(plan: RestorePlan, copy: str) -> tuple[str, list[str]]:
    """Like `_manifest_signature`. A merged snapshot has no manifest, but the signed plan has its hash."""
    prefix = shlex.quote(run_key(plan.cluster_id, plan.run_id, ""))
    return RUN_PLAN, [
        *(f"{copy}{prefix}{name} {name} &&" for name in (RUN_PLAN, "plan.sig")),
        f"(echo holdfast-plan-1; cat {RUN_PLAN}) | openssl dgst -sha256 -verify public-key.pem -signature plan.sig &&",
    ]
