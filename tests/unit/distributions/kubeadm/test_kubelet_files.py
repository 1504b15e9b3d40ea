"""The bundle has the files that kubelet needs on a new machine, and a restore enables kubelet at boot."""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from builders.node_queries import NodeShell, node_root
from builders.restore_shapes import KUBEADM, NOW, RUN, Shape, backup, observed_cluster, request, spec, survey
from builders.shell import Shell
from holdfast.models.node import NodeSurvey
from holdfast.restore.execution.rules.restore_plan import plan_restore

DROP_INS = "/etc/kubernetes/kubelet.conf.d"
FILES = ("/etc/default/kubelet", "/var/lib/kubelet/instance-config.yaml", "/var/lib/kubelet/kubeadm-flags.env")
UNITS = "containerd.service enabled enabled\ndocker.service disabled enabled\nkubelet.service enabled enabled\n"


def run_survey(folder: Path, shell: Shell, *arguments: str) -> NodeSurvey:
    """Survey a node that has FILES and DROP_INS, and whose kubelet runs with `arguments`."""
    root = node_root(folder / "root", exposed=folder)
    kubelet = root / "proc/7"
    kubelet.mkdir()
    (kubelet / "comm").write_text("kubelet\n")
    (kubelet / "cmdline").write_text("\0".join(("/usr/bin/kubelet", *arguments, "")))
    for path in (*FILES, f"{DROP_INS}/10-logs.conf"):
        file = root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("kind: KubeletConfiguration\n")
    asker = NodeShell(folder / "node", shell)
    systemctl = folder / "node/bin/systemctl"
    systemctl.write_text(f"#!/bin/sh\n[ \"$1\" != list-unit-files ] || printf '%s' '{UNITS}'\n")
    systemctl.chmod(0o755)
    now = datetime.now(UTC)
    return KUBEADM.read_survey("n1", asker.run(KUBEADM.survey(), root=str(root)), asked_at=now, read_at=now)


def test_bundle_has_kubelet_drop_ins_and_boot_units(tmp_path: Path) -> None:
    found = run_survey(tmp_path, "dash", f"--config-dir={DROP_INS}")
    assert found.bundle_paths == tuple(sorted((DROP_INS, *FILES)))
    assert found.boot_units == ("containerd", "kubelet")


def test_top_level_folder_is_not_bundled_as_drop_ins(tmp_path: Path) -> None:
    assert run_survey(tmp_path, "busybox", "--config-dir=/etc").bundle_paths == FILES


def test_restore_enables_the_units_that_were_enabled_at_backup_time() -> None:
    shape = Shape(members=1)
    chosen = backup(shape)
    assert chosen.plan
    before = survey(shape, "n1", boot_units=("containerd", "kubelet"))
    chosen = replace(chosen, plan=chosen.plan.model_copy(update={"surveys": (before,)}))
    plan = plan_restore(
        *(KUBEADM, spec(shape), observed_cluster(shape), chosen, request("full")),
        run_id=RUN,
        token="holdfast-t",
        emergency=None,
        findings=(),
        now=NOW,
    )
    (command,) = plan.step("start-kubelet").commands
    assert command.values["boot_units"] == "containerd\nkubelet"
