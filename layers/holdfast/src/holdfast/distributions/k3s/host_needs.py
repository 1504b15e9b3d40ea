"""Check that a host has what the server's settings demand. Files are not checked: the secrets bundle brings them."""

from collections.abc import Iterator, Mapping

from holdfast.distributions.k3s.survey import PROFILE, PROTECTS_KERNEL, PUBLIC_ADDRESSES, UNIT
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, refuse, warn
from holdfast.restore.plan.rules.hosts.host_pairs import HostPair

# What kubelet demands with protect-kernel-defaults, and RKE2 with a CIS profile (rke2: pkg/cli/cmds/profile_linux.go).
_KERNEL = {"vm.overcommit_memory": "1", "vm.panic_on_oom": "0", "kernel.panic": "10", "kernel.panic_on_oops": "1"}


def check_hardening(server: NodeSurvey, settings: Mapping[str, str]) -> Iterator[Finding]:
    """`settings` are those that the server will start with."""
    profile, host = settings.get(PROFILE, ""), server.host_settings
    is_cis, commands = profile.startswith("cis"), []
    if (is_cis or profile == "etcd") and "no" in (host.get("etcd-in-passwd"), host.get("etcd-in-group")):
        commands.append("useradd -r -M -U -s /sbin/nologin etcd")
    wrong = [f"{name}={value}" for name, value in _KERNEL.items() if host.get(name, value) != value]
    if wrong and (is_cis or settings.get(PROTECTS_KERNEL) == "true"):
        commands.append(f"printf '%s\\n' {' '.join(wrong)} >>/etc/sysctl.d/90-kubelet.conf && sysctl --system")
    if commands:
        setting = f"profile {profile}" if profile else PROTECTS_KERNEL
        yield refuse(
            "node_needs_repair",
            f"the server on {server.node} would not start: its {setting} needs a user or kernel settings that the "
            "host lacks",
            f"Run as root on {server.node}, and plan again: {' && '.join(commands)}",
        )


def check_unit(pair: HostPair) -> Iterator[Finding]:
    """The server's arguments are in its unit, so a new host needs one with the same name."""
    needed, installed = pair.before.host_settings.get(UNIT), pair.now.host_settings.get(UNIT)
    if needed and installed and needed != installed:
        name = needed.partition("-")[2]
        yield refuse(
            "node_needs_repair",
            f"the backup's server is the service {needed}, but {pair.now.node} has {installed}",
            f"Uninstall it there, and install it with INSTALL_K3S_NAME={name} INSTALL_K3S_SKIP_START=true.",
        )


def check_public_addresses(pair: HostPair) -> Iterator[Finding]:
    """A cloud provider's public address is on no interface, so nothing tells which one the new host has."""
    for setting in PUBLIC_ADDRESSES:
        value = pair.before.own.get(setting, "")
        kept = [each for each in value.split(",") if each and each not in (*pair.now.addresses, *pair.moved_addresses)]
        if kept:
            addresses = "its old addresses" if kept == ["?"] else ", ".join(kept)
            yield warn(
                "public_address_kept",
                f"{setting} on {pair.now.node} keeps {addresses}, where pods and agents will look for the API",
                "Move that address to the new host before you approve. Otherwise correct the setting afterwards, and "
                "restart the server.",
            )
