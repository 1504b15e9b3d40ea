"""Render the vendor's scripts for one generation. The texts in scripts/ are our own, based on their known behaviour.

Lines between `#from V` and `#end` are included since generation V; lines between `#until V` and `#end`, before it.
"""

from pathlib import Path

from holdfast.models.openshift import Generation

_FOLDER = Path(__file__).with_name("scripts")
GENERATIONS: tuple[Generation, ...] = ("4.4", "4.6", "4.9", "4.11", "4.18")


def generation_of(version: str) -> Generation:
    """Return the generation of a release such as "4.7.33"."""
    release = _parse_version(version)
    return next(each for each in reversed(GENERATIONS) if _parse_version(each) <= release)


def major_minor(version: str) -> tuple[int, int]:
    return _parse_version(version)


def render_script(name: str, generation: Generation) -> str:
    lines, included = [], [True]
    for line in (_FOLDER / name).read_text().splitlines():
        match line.split():
            case ["#from", since]:
                included.append(included[-1] and _parse_version(generation) >= _parse_version(since))
            case ["#until", end]:
                included.append(included[-1] and _parse_version(generation) < _parse_version(end))
            case ["#end"]:
                included.pop()
            case _ if included[-1]:
                lines.append(line)
    if len(included) != 1:
        raise ValueError(f"{name} has a section without #end")
    return "\n".join(lines) + "\n"


def vendor_scripts(generation: Generation) -> dict[str, str]:
    """Return the scripts that are installed in /usr/local/bin."""
    names = ["cluster-backup.sh", "cluster-restore.sh"]
    if _parse_version(generation) >= (4, 18):
        names += ["disable-etcd.sh", "quorum-restore.sh"]
    return {name: render_script(name, generation) for name in names}


def _parse_version(version: str) -> tuple[int, int]:
    major, minor_version, *_ = version.split(".")
    return int(major), int(minor_version)
