"""Derive reversible faults from what a real node has. Nothing here knows the causes of the diagnosis."""

import re
from collections.abc import Iterator
from dataclasses import replace
from random import Random

import yaml

from bench.outage_site import SETTINGS, Site
from bench.outage_trials import Trial
from holdfast_emulator.machines.kubeadm_files import MANIFESTS


def possible_faults(site: Site) -> list[list[Trial]]:
    """Return the faults of each kind. There are far more files and flags than other parts, so they count twice."""
    kinds = (_files, _files, _flags, _flags, _images, _mounts, _ports, _processes)
    return [list(kind(site)) for kind in kinds]


def generate(faults: list[list[Trial]], seed: int) -> Trial:
    chance = Random(seed)  # noqa: S311 - not for secrets
    fault = chance.choice(chance.choice(faults))
    nodes = chance.choice((fault.nodes, (chance.choice(fault.nodes),)))
    reboots = fault.reboots and chance.random() < 0.5
    title = f"{seed}: {fault.title} on {nodes[0] if len(nodes) == 1 else 'all'}{', reboot' if reboots else ''}"
    return replace(fault, title=title, nodes=nodes, reboots=reboots)


def edit_file(path: str, expression: str) -> str:
    """Return a command that edits a file without a temporary one beside it, which kubelet would read."""
    return f"sed -E '{expression}' {path} >/srv/next && mv /srv/next {path}"


def _on_every_node(site: Site, command: str) -> list[str]:
    return sorted(set.intersection(*(set(output.split()) for output in site.run(site.nodes, command))))


def _files(site: Site) -> Iterator[Trial]:
    for path in _on_every_node(site, f"find {SETTINGS} ! -type d -size +0"):
        garble = f"{{ head -c 100 {path}; echo; echo '}}{{: garbage'; }} >/srv/next && mv /srv/next {path}"
        yield Trial(f"remove {path}", re.escape(path), f"rm {path}", reboots=True)
        yield Trial(f"corrupt {path}", re.escape(path), garble, reboots=True)


def _flags(site: Site) -> Iterator[Trial]:
    for path in _on_every_node(site, f"ls {MANIFESTS}/*"):
        program, *arguments = yaml.safe_load(site.nodes[0].path(path).read_text())["spec"]["containers"][0]["command"]
        for flag in (each.partition("=")[0] for each in arguments):
            edits = {"remove": f"/- {flag}=/d", "misspell": f"s/- {flag}=/- {flag}x=/", "corrupt": f"s/- {flag}=.*/&x/"}
            for verb, edit in edits.items():
                title = f"{verb} {program} {flag}"
                yield Trial(title, flag[1:], edit_file(path, edit), reboots=True, moves_data=flag == "--data-dir")


def _images(site: Site) -> Iterator[Trial]:
    for image in _on_every_node(
        site, f"grep -h 'image[: ]' {MANIFESTS}/* /etc/containerd/* | grep -o '[a-z.]*/[^\"]*'"
    ):
        yield Trial(f"remove the image {image}", re.escape(image), f"ctr -n k8s.io images rm {image}", reboots=True)


def _mounts(site: Site) -> Iterator[Trial]:
    for path in _on_every_node(site, "awk '{ print $2 }' /etc/fstab"):
        scripts = {
            "unmount": f"touch /etc/skip-mounts; umount -l {path}",
            "write-protect": f"sed -i s/nofail/ro,nofail/ /etc/fstab; mount -o remount,bind,ro {path}",
        }
        for verb, script in scripts.items():
            yield Trial(f"{verb} {path}", f"mount.*{path}|{path}.*mount", script, reboots=True, moves_data=True)


def _ports(site: Site) -> Iterator[Trial]:
    for port in _on_every_node(site, "ss -Hltnp | awk '/users:/ && !/sshd/ { sub(/.*:/, \"\", $4); print $4 }'"):
        rules = (f"ip rule add pref 10 ipproto 6 {end} {port} prohibit" for end in ("dport", "sport"))
        yield Trial(f"block port {port}", rf"(port |:){port}\b", "\n".join(rules), reboots=True)


def _processes(site: Site) -> Iterator[Trial]:
    """A reboot would cure these. Each node has its own process namespace."""
    for name in _on_every_node(site, "ss -Hltnp | grep -v sshd | cut -s -d '\"' -f 2"):
        pid = f"""ss -Hltnp | sed -n 's/.*"{name}",pid=\\([0-9]*\\).*/\\1/p' >/run/frozen"""
        yield Trial(f"freeze {name}", f"(?m)^[^;]*{name}", f"{pid}; kill -STOP $(cat /run/frozen)")
    for name in _on_every_node(site, "ls /etc/boot.d | grep -v sshd"):
        yield Trial(f"stop {name}", name.replace("containerd", "container(d| runtime)"), f"systemctl stop {name}")
