"""SSH errors and their hints. No error contains a private key or a command's text."""

from holdfast.adapters.transports.ssh.negotiation import AlgorithmMismatch
from holdfast.errors import HoldfastError, PermanentError, TransientError

_SUDO_ERRORS = (
    ("a password is required", "requires a password"),
    ("a terminal is required", "requires a password"),
    ("you must have a tty", "requires a terminal (requiretty)"),
    ("is not in the sudoers", "has no sudoers entry"),
    ("not allowed to execute", "does not allow this command"),
    ("may not run sudo", "has no sudoers entry"),
    # sudo-rs
    ("interactive authentication is required", "requires a password"),
    ("I'm afraid I can't do that", "does not allow this command"),
)


def unreachable(where: str, why: object) -> TransientError:
    text = str(why) or type(why).__name__
    return TransientError(
        "node_unreachable",
        f"{where}: SSH connection failed: {text}",
        hint="Check that the host and its sshd are running, and that routes and firewalls allow the connection.",
    )


def jump_unreachable(where: str, why: object) -> TransientError:
    text = str(why) or type(why).__name__
    return TransientError(
        "ssh_jump_unreachable",
        f"{where}: SSH connection to the jump host failed: {text}",
        hint="Check that the jump host is up, and that transport.jump in the cluster file is correct.",
    )


def jump_channel_error(where: str, code: int, why: object) -> HoldfastError:
    """Translate a failure to open a channel. A `code` of 1 means "administratively prohibited" (RFC 4254, 5.1)."""
    if code == 1:
        return PermanentError(
            "ssh_jump_forbids",
            f"{where}: the jump host does not allow forwarding: {why}",
            hint="Allow forwarding for this user on the jump host: set `AllowTcpForwarding local` and `PermitOpen` in "
            "sshd_config, and remove `restrict` from authorized_keys.",
        )
    return TransientError(
        "node_unreachable",
        f"{where}: the jump host could not connect to the node: {why}",
        hint="Check the node, and the routes and firewalls between it and the jump host.",
    )


def key_rejected(where: str, user: str) -> PermanentError:
    return PermanentError(
        "ssh_key_rejected",
        f"{where}: the host rejected the key for user {user}",
        hint=f"Check `user` and `credentials`. If the host manages ~{user}/.ssh/authorized_keys centrally, add the "
        "public key there. If the key was removed, install it again: holdfast cluster init ID --update --ssh HOST...",
    )


def no_common_algorithm(where: str, mismatch: AlgorithmMismatch) -> PermanentError:
    return PermanentError(
        "ssh_algorithms_unmatched",
        f"{where}: no {mismatch.purpose} algorithm in common: the host offers {', '.join(mismatch.theirs)}; "
        f"Holdfast offers {', '.join(mismatch.ours)}",
        hint=f"Add one of Holdfast's algorithms to {mismatch.option} in the host's sshd_config, for example "
        f"{mismatch.ours[0]}.",
    )


def host_key_refused(where: str, offered: list[tuple[str, str]], *, pinned: bool) -> HoldfastError:
    """Build the error for an untrusted host key. No credentials have been sent to the host.

    `offered` holds the (type, fingerprint) of each key that the host presented.
    """
    presented = ", ".join(f"{kind} {fingerprint}" for kind, fingerprint in offered)
    kind, fingerprint = offered[0]
    file = f"/etc/ssh/ssh_host_{kind.removeprefix('ssh-').split('-')[0]}_key.pub"
    pin = f'verify the key on the host: ssh-keygen -lf {file}. Then pin it: host_keys: ["{fingerprint}"]'
    if pinned:
        return PermanentError(
            "ssh_host_key_changed",
            f"{where}: the host presented {presented}, which is not pinned",
            hint=f"This may be a man-in-the-middle attack. If the host was rebuilt, {pin}",
        )
    return PermanentError(
        "ssh_host_key_unknown",
        f"{where}: no host key is pinned; the host presented {presented}",
        hint=pin[0].upper() + pin[1:],
    )


def sudo_refused(where: str, user: str, stderr: str) -> PermanentError | None:
    """Return the error for a sudo failure, or None if stderr shows none."""
    for marker, meaning in _SUDO_ERRORS:
        if marker in stderr:
            return PermanentError(
                "node_sudo_refused",
                f"{where}: sudo {meaning} for user {user}",
                hint=f"Add to /etc/sudoers.d/holdfast on the node: `{user} ALL=(root) NOPASSWD: /bin/sh` and, "
                f"unless it has sudo-rs, `Defaults:{user} !requiretty`",
            )
    return None
