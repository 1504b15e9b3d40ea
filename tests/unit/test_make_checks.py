"""What `make demo` and `make test` do on other systems, and if programs are missing."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from builders.embedded import PROJECT

SOURCE = "layers/holdfast/source"


def make(folder: Path, *arguments: str, **programs: str) -> subprocess.CompletedProcess[str]:
    """Run make with stand-ins for `programs`, and with the folder's os-release and dpkg database."""
    for name, script in {"apt_get": "exit 100", **programs}.items():
        path = folder / name.replace("_", "-")
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)
    environment = {
        "PATH": f"{folder}:{os.environ['PATH']}",
        "OS_RELEASE": str(folder / "os-release"),
        "DPKG_ADMINDIR": str(folder / "dpkg"),
    }
    return subprocess.run(
        ["make", *arguments], cwd=PROJECT, env=environment, capture_output=True, text=True, timeout=30
    )


@pytest.mark.parametrize(("target", "system"), [("demo", "Darwin x86_64"), ("test", "Linux aarch64")])
def test_another_system_gets_one_container_command_and_nothing_else(tmp_path: Path, target: str, system: str) -> None:
    result = make(tmp_path, target, "MAKE=false", "BIN=/nowhere", uname=f"echo {system}")

    (command,) = (line for line in result.stderr.splitlines() if "docker run" in line)
    assert (result.returncode, result.stdout, command.endswith(f"make {target}'")) == (2, "", True)


@pytest.mark.parametrize(
    ("release", "has_packages"), [("ID=debian", True), ('ID=pop\nID_LIKE="ubuntu debian"', True), ("ID=fedora", False)]
)
def test_only_debians_relatives_get_its_package_names(tmp_path: Path, release: str, has_packages: bool) -> None:
    (tmp_path / "os-release").write_text(release)
    result = make(tmp_path, "system", "SYSTEM=absent:its-package", "OPTIONAL=")

    assert (result.returncode, "absent" in result.stderr, "its-package" in result.stderr) == (2, True, has_packages)


def test_an_optional_program_that_cannot_be_installed_is_named_and_stops_nothing(tmp_path: Path) -> None:
    (tmp_path / "os-release").write_text("ID=debian")
    (tmp_path / "dpkg").mkdir()
    apt_get = f'case "$*" in *needed) ln -s /bin/sh {tmp_path}/needed ;; install*) exit 100 ;; esac'
    result = make(tmp_path, "system", "SYSTEM=needed:needed", "OPTIONAL=extra:extra", apt_get=apt_get)

    assert (result.returncode, "skipping whatever needs these programs: extra;" in result.stderr) == (0, True)


def test_a_package_that_is_installed_enables_and_starts_no_service(tmp_path: Path) -> None:
    (tmp_path / "os-release").write_text("ID=debian")
    (tmp_path / "dpkg").mkdir()
    # What debhelper puts into a package's postinst, run on the PATH that apt-get is told to give to dpkg.
    postinst = "deb-systemd-helper enable a; update-rc.d a defaults; invoke-rc.d a start; deb-systemd-invoke start a"
    apt_get = f"""for each; do case $each in DPkg::Path=*)
        path=${{each#*=}}; PATH=${{path%%:*}}:{tmp_path}; {postinst} ;; esac; done"""
    record = f'echo "${{0##*/}} $*" >>{tmp_path}/calls'
    helpers = dict.fromkeys(("deb-systemd-helper", "update-rc.d", "invoke-rc.d", "deb-systemd-invoke"), record)
    make(tmp_path, "system", "SYSTEM=", "OPTIONAL=absent:a", apt_get=apt_get, **helpers)

    calls = (tmp_path / "calls").read_text().splitlines()
    assert calls == ["deb-systemd-helper update-state a", "update-rc.d a defaults-disabled"]


def test_the_first_part_of_the_tests_installs_only_plain_tools_and_fetches_no_server(tmp_path: Path) -> None:
    commands = make(tmp_path, "--dry-run", "--always-make", "test").stdout

    (installed,) = re.findall(r"\.ci/system\.sh (.*)", commands)
    assert set(re.findall(r":([\w-]+)", installed)) == {"util-linux", "curl", "openssl", "zstd", "procps", "dash"}
    assert set(re.findall(r"\.ci/(\w+)\.sh", commands)) == {"platform", "system", "tools", "uv"}


def test_a_copied_clone_is_set_up_again(tmp_path: Path) -> None:
    stale = tmp_path / "copy/.venv/.installed"
    stale.parent.mkdir(parents=True)
    for name in ("requirements", ".tools", "layers/holdfast"):
        (tmp_path / "copy" / name).mkdir(parents=True)
    for name in ("Makefile", "pyproject.toml", "requirements/uv.txt", "requirements/development.txt"):
        shutil.copy2(PROJECT / name, tmp_path / "copy" / name)
    for path in (*(PROJECT / ".tools").glob("place-*"), Path("uv/bin/uv")):
        stamp = tmp_path / "copy/.tools" / (path.name if path.is_absolute() else path)
        stamp.parent.mkdir(parents=True, exist_ok=True)
        stamp.touch()
    stale.touch()

    assert "venv" in make(tmp_path, "--dry-run", "--directory=" + str(tmp_path / "copy"), "setup").stdout


def make_among(folder: Path, files: list[str], *arguments: str, **programs: str) -> tuple[str, list[str]]:
    """Run the Makefile in a folder with these files. Return its errors, and the files that it removed."""
    for name in files:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).touch()
    (folder / ".ci").symlink_to(PROJECT / ".ci")
    result = make(folder, f"--directory={folder}", f"--file={PROJECT}/Makefile", *arguments, **programs)
    return result.stderr, [name for name in files if not (folder / name).exists()]


def test_a_program_that_was_unpacked_into_the_clone_does_not_count_as_installed(tmp_path: Path) -> None:
    (tmp_path / ".tools/bin").mkdir(parents=True)
    (tmp_path / ".tools/bin/unpacked").symlink_to("/bin/sh")
    errors, _ = make_among(tmp_path, [SOURCE], "system", "SYSTEM=unpacked:unpacked", "OPTIONAL=")

    assert "missing programs: unpacked" in errors


@pytest.mark.parametrize("markers", [[], [".tools/place-1"]])
def test_only_a_copied_clone_loses_its_environment(tmp_path: Path, markers: list[str]) -> None:
    files = [SOURCE, ".venv/mine", *markers]
    errors, removed = make_among(tmp_path, files, "PLACE=.tools/place-2", ".tools/place-2")

    assert (errors, ".venv/mine" in removed) == ("", bool(markers))


@pytest.mark.parametrize(
    ("files", "advice"),
    [
        ([".local/share/keyrings/login"], "make -C"),
        ([SOURCE, ".local/my data/signing-key.pem"], ".local/my data is a data folder"),
        ([SOURCE, ".local/stack.json"], "may still be running"),
    ],
)
def test_clean_spares_a_home_a_data_folder_and_a_busy_stack(tmp_path: Path, files: list[str], advice: str) -> None:
    errors, removed = make_among(tmp_path, [*files, ".venv/mine"], "clean", holdfast="exit 1")

    assert (advice in errors, removed) == (True, [])


def test_clean_stops_the_stacks_before_it_removes_their_state(tmp_path: Path) -> None:
    files = [".local/stack.json", ".local/demo/stack.json", ".local/demo-in-process/data/signing-key.pem"]
    holdfast = '[ "$*" = "local down" ] && ls "$HOLDFAST_LOCAL_HOME/stack.json" >>stopped'

    assert make_among(tmp_path, [SOURCE, *files], "clean", holdfast=holdfast) == ("", files)
    assert (tmp_path / "stopped").read_text().split() == files[:2]


def test_a_tool_that_cannot_be_unpacked_is_named(tmp_path: Path) -> None:
    result = make(tmp_path, f"--eval=some: ; @.ci/tools.sh {tmp_path}/bin sh absent", "some")

    assert (result.returncode, "missing programs: absent;" in result.stderr) == (2, True)


@pytest.mark.skipif(bool(shutil.which("pip3", path="/usr/sbin:/sbin")), reason="cannot hide the pip3 in /usr/sbin")
@pytest.mark.parametrize("is_root", [True, False])
def test_debians_bare_python_gets_pip_or_the_command_that_installs_it(tmp_path: Path, is_root: bool) -> None:
    (tmp_path / "os-release").write_text("ID=debian")
    if is_root:
        (tmp_path / "dpkg").mkdir()
    for name in ("dirname", "grep", "ln", "mkdir", "rm"):
        (tmp_path / name).symlink_to(shutil.which(name) or name)
    result = make(
        tmp_path,
        f"--eval=bare: ; @PATH={tmp_path} .ci/uv.sh {tmp_path}/tools python3",
        "bare",
        apt_get=f'case "$*" in *python3-pip) ln -s /bin/sh {tmp_path}/pip3 ;; esac',
        python3=f'case $2 in venv) exit 1 ;; pip) command -v pip3 && mkdir -p {tmp_path}/tools/"$3" ;; esac',
    )

    assert (result.returncode == 0, (tmp_path / "tools/install").exists()) == (is_root, is_root)
    assert ("sudo apt-get install --no-install-recommends python3-pip" in result.stderr) != is_root
