"""Point the agents of K3s and RKE2 to the servers' new addresses.

An agent names its server in a configuration file, in its unit, or in `K3S_URL` in an environment file. It discards the
servers that it has cached once that URL changes. Restarting it leaves its pods running.
"""

import shlex
from collections.abc import Iterable, Mapping

from holdfast.common.timeouts import TIMEOUT_MARGIN_S
from holdfast.models.hosts import url_host
from holdfast.models.node import AGENT_URL, NodeSurvey
from holdfast.models.restore import NodeCommand, RestoreStep


def reconnect_command(product: str, successors: Mapping[str, str]) -> str:
    """Return the shell command for an agent. `successors` maps the servers' old addresses to their new ones."""
    edits = " ".join(f"-e {shlex.quote(_substitution(old, new))}" for old, new in successors.items())
    return (
        f"sed -i {edits} $(grep -rlsF https:// {_settings(product)}) && "
        f"systemctl daemon-reload && systemctl restart {product}-agent"
    )


def reconnect_step(product: str, new_urls: Iterable[tuple[NodeSurvey, str]]) -> RestoreStep | None:
    """Return the step that gives each agent its new URL. One that fails is only named in the outcome."""
    commands = tuple(
        NodeCommand(
            node=agent.node,
            values={"unit": f"{product}-agent", "places": _settings(product), "old": agent.own[AGENT_URL], "url": url},
            is_optional=True,
        )
        for agent, url in new_urls
    )
    if not commands:
        return None
    return RestoreStep(
        name="point-agents",
        phase="RestartCluster",
        title="Give the listed agents the server's new address, and restart them; their pods keep running",
        script="k3s/point_agent",
        commands=commands,
        timeout_s=2 * TIMEOUT_MARGIN_S,
        done_when="their settings have the new URL",
    )


def _settings(product: str) -> str:
    """Return the patterns of the files in which the installers and the manual put an agent's settings."""
    units = (f"{folder}/systemd/system/{product}-agent.*" for folder in ("/etc", "/usr/local/lib", "/usr/lib"))
    variables = (f"/etc/{folder}/{product}-agent" for folder in ("default", "sysconfig"))
    return " ".join((f"/etc/rancher/{product}/config.yaml*", *units, *variables))


def _substitution(old: str, new: str) -> str:
    pattern = url_host(old).replace("[", r"\[").replace(".", r"\.")
    return f"s|//{pattern}:|//{url_host(new)}:|g"
