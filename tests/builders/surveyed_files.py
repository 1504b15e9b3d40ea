"""A folder with the files of a kubeadm node, which the real survey reads. The manifests are from a real node."""

from dataclasses import replace
from functools import cache
from pathlib import Path

from builders import restore_shapes as shapes
from builders.frames import captured_output
from builders.moves import backup_of
from builders.node_queries import NodeShell
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.distributions import distribution_of
from holdfast.distributions.kubeadm.survey import FORMAT
from holdfast.formats.node_output.sections import sections
from holdfast.models.command import CommandResult
from holdfast.models.node import NodeSurvey
from holdfast_emulator.machines import kubeadm_files as files

ADDRESS = "192.0.2.11"
ETCD = f"{files.MANIFESTS}/etcd.yaml"
FLAGS = "/var/lib/kubelet/kubeadm-flags.env"


@cache
def _texts() -> dict[str, str]:
    authorities = files.Authorities()
    captured = sections("n1", FORMAT, captured_output("kubeadm-1.20-stacked"))
    texts = {name.split()[1]: text for name, text in captured.items() if name.startswith("manifest ")}
    return {
        **{path: text.replace("10.78.0.11", ADDRESS) for path, text in texts.items()},
        **files.pki(authorities, "n1", ADDRESS),
        **files.kubeconfigs(authorities, "n1", ADDRESS),
        files.KUBELET_CLIENT: files.kubelet_client(authorities, "n1"),
        "/var/lib/kubelet/config.yaml": f"{captured['kubelet-config']}address: {ADDRESS}\n",
        FLAGS: f'KUBELET_KUBEADM_ARGS="--node-ip={ADDRESS},2001:db8::1 --hostname-override n1 '
        '--provider-id aws:///a/i-1 --node-labels=topology.kubernetes.io/zone=a,team=x"\n',
    }


def write_node(root: Path) -> Path:
    for path, text in _texts().items():
        Path(f"{root}{path}").parent.mkdir(parents=True, exist_ok=True)
        Path(f"{root}{path}").write_text(text)
    (root / "var/lib/etcd").mkdir()
    return root


def run_survey(shell: NodeShell, root: Path) -> CommandResult:
    return shell.run(distribution_of("kubeadm").survey(), root=str(root))


def survey_of(shell: NodeShell, root: Path) -> NodeSurvey:
    """Return the survey, without what depends on the machine that runs the test."""
    read = distribution_of("kubeadm").read_survey(
        "n1", run_survey(shell, root), asked_at=shapes.NOW, read_at=shapes.NOW
    )
    machine = shapes.survey(shapes.Shape(1), "n1").model_dump(
        include={"hostname", "clock_offset_s", "tools", "work_free", "data_free", "root"}
    )
    return read.model_copy(update={**machine, "addresses": (ADDRESS,)})


def backup_with(*surveys: NodeSurvey) -> ChosenBackup:
    backup = backup_of(shapes.Shape(len(surveys)), *surveys)
    bundles = tuple(each.model_copy(update={"is_as_surveyed": True}) for each in backup.manifest.bundles)
    return replace(backup, manifest=backup.manifest.model_copy(update={"bundles": bundles}))
