"""Files go through the real survey, the planner and the real scripts. kubectl judges what they mean afterwards."""

import gzip
import json
import shutil
import subprocess
from collections.abc import Iterable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
import yaml
from cryptography import x509

from builders import restore_shapes as shapes
from builders.control_plane import PROGRAMS, require_programs
from builders.file_styles import STYLES, kubeadm_files, restyle
from builders.moves import Move, blank
from builders.node_queries import NodeShell
from builders.restore_node import RestoreNode
from builders.shell import ScriptResult, Shell
from builders.surveyed_files import ADDRESS, ETCD, FLAGS, backup_with, run_survey, survey_of, write_node
from holdfast.adapters.transports.ssm.commands import MAX_COMMAND_BYTES
from holdfast.adapters.transports.steps import start_script
from holdfast.cli.restores.plan_view import short_commands
from holdfast.common import node_scripts as scripts
from holdfast.distributions import distribution_of
from holdfast.distributions.kubeadm.file_steps import edit_bundles, edit_kept_files
from holdfast.distributions.kubeadm.survey import FORMAT
from holdfast.distributions.kubeadm.values import facts_command
from holdfast.formats.node_output.sections import sections
from holdfast.models.command import STDOUT_LIMIT, Command
from holdfast.models.node import NodeSurvey
from holdfast.models.restore import RestorePlan, RestoreStep
from holdfast.restore.diagnosis.rules.latent_faults import latent_faults
from holdfast.restore.execution.rules.restore_nodes import task_node
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.edits.findings import rehearse_edits
from holdfast.restore.plan.rules.edits.members import joining, member_files
from holdfast.restore.plan.rules.edits.splices import FileEdit, combined, edit_command
from lab.hardening import hardened_files

NEW = "192.0.2.4"
MEMBERS = f"n1=https://{ADDRESS}:2380,n2=https://[2001:db8::2]:2380"
IN_EVERY_RUN = ("Ansible", "flow", "Windows", "compact JSON")


@dataclass
class Scene:
    """The node's files are where a restore unpacks its bundle."""

    node: RestoreNode
    shell: NodeShell
    root: Path

    @classmethod
    def create(cls, folder: Path, shell: Shell = "dash") -> "Scene":
        node = RestoreNode(folder / "node", shell, {"openssl": f'exec {shutil.which("openssl")} "$@"'})
        return cls(node, NodeShell(folder / "shell", shell), write_node(node.keep / "files/tree"))

    def file(self, path: str) -> Path:
        return Path(f"{self.root}{path}")

    def change(self, path: str, old: str, new: str) -> None:
        assert old in self.file(path).read_text()
        self.file(path).write_text(self.file(path).read_text().replace(old, new, 1))

    def survey(self) -> NodeSurvey:
        return survey_of(self.shell, self.root)

    def plan(self, survey: NodeSurvey | None = None, **request: Any) -> RestorePlan:
        return Move.onto(backup_with(survey or self.survey()), blank("m4")).plan(shapes.request("new-hosts", **request))

    def run(self, step: RestoreStep) -> ScriptResult:
        values = {name: value for name, value in step.commands[0].values.items() if name not in ("keep", "data_dir")}
        return self.node.run(step.script, **values, root="/nowhere")

    def paste(self, line: str) -> int:
        return subprocess.run(["sh", "-c", line.replace(ETCD, str(self.file(ETCD)))], check=False).returncode

    def contents(self) -> dict[Path, bytes]:
        return {each: each.read_bytes() for each in (*kubeadm_files(self.root), self.file(FLAGS))}


def judged(file: Path) -> Any:
    if file.name == "config.yaml":  # it is no object, so kubectl does not read it
        return next(yaml.load_all(file.read_bytes(), yaml.CSafeLoader))
    require_programs("kubectl")
    arguments = ["--kubeconfig=/dev/null", "label", "--local", f"-f={file}", "a=b"]
    if file.suffix == ".conf":
        arguments = [f"--kubeconfig={file}", "config", "view", "--raw"]
    return json.loads(subprocess.check_output([PROGRAMS / "kubectl", *arguments, "-o=json"]))


def flags_of(scene: Scene) -> list[str]:
    return sorted(judged(scene.file(ETCD))["spec"]["containers"][0]["command"])


def join_edits(survey: NodeSurvey) -> Iterable[FileEdit]:
    assert survey.settings
    return combined(joining(member_files(survey.settings, survey.etcd, survey.etcd_unit), MEMBERS))


def outcome_of(folder: Path, style: str, seed: int) -> dict[str, Any]:
    """Return what Holdfast finds in the files, and what they mean after each kind of edit."""
    scene = Scene.create(folder, "busybox" if seed % 2 else "dash")
    scene.change(ETCD, "    - --name=", "    - --force-new-cluster\n    - --name=")
    restyle(scene.root, style, seed)
    survey, before = scene.survey(), scene.contents()
    (fault,) = latent_faults(ObservedCluster((survey, blank("m4")), {}))
    outcome = {
        "survey": survey.model_dump(exclude={"settings": True, "inventory": {"files"}}),
        "facts": facts_command(survey).values,
        "findings": [fault.text, *rehearse_edits([survey, survey])],
    }
    for name, line in {"cured": fault.command, "joining": "".join(map(edit_command, join_edits(survey)))}.items():
        assert scene.paste(line) == 0
        outcome[name] = flags_of(scene)
        scene.file(ETCD).write_bytes(before[scene.file(ETCD)])
    step = scene.plan(survey).step("edit-files")
    assert [scene.run(step).exit_code for _ in range(2)] == [0, 0]
    for file, text in scene.contents().items():
        assert text.count(b"# server") == before[file].count(b"# server")
        assert text.count(b"\r") in (0, text.count(b"\n"))
    files = {each.name: judged(each) for each in kubeadm_files(scene.root)}
    return outcome | {"changes": sorted(step.commands[0].changes), "moved": files}


@pytest.fixture(scope="module")
def plain(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    return outcome_of(tmp_path_factory.mktemp("plain"), "block", 0)


def test_the_edits_do_what_they_are_for(plain: dict[str, Any]) -> None:
    moved = json.dumps(plain["moved"])
    assert [each for each in (ADDRESS, "=n1", "node:n1", "force-new") if each in moved] == []
    servers = [each["cluster"]["server"] for each in plain["moved"]["admin.conf"]["clusters"]]
    assert servers == ["https://dev.example", f"https://{NEW}:6443"]
    assert "--force-new-cluster" not in plain["cured"]
    added = {f"--initial-cluster={MEMBERS}", "--initial-cluster-state=existing"}
    assert set(plain["joining"]) ^ set(plain["cured"]) == {*added, f"--initial-cluster=n1=https://{ADDRESS}:2380"}


@pytest.mark.parametrize(
    ("seed", "style"),
    [
        pytest.param(seed, style, marks=() if style in IN_EVERY_RUN else pytest.mark.exhaustive)
        for seed, style in enumerate(STYLES, start=1)
    ],
)
def test_every_style_gives_the_same_facts_and_edits(
    tmp_path: Path, plain: dict[str, Any], seed: int, style: str
) -> None:
    assert outcome_of(tmp_path, style, seed) == plain


def test_a_machine_gets_its_own_settings_and_keys(tmp_path: Path) -> None:
    scene = Scene.create(tmp_path)
    etcd, plan = scene.file(ETCD).read_text(), scene.plan(api_address="api.example")

    reports = [scene.run(plan.step(name)).report for name in ("edit-files", "adapt-files")]

    assert scene.file(ETCD).read_text() == etcd.replace(ADDRESS, NEW).replace("=n1", "=m4")
    assert (
        f'"--node-ip={NEW} --hostname-override m4 --provider-id= --node-labels=team=x"' in scene.file(FLAGS).read_text()
    )
    assert [len(each["warnings"]) for each in reports] == [1, 0]
    served = x509.load_pem_x509_certificate(scene.file("/etc/kubernetes/pki/apiserver.crt").read_bytes())
    names = {str(each.value) for each in served.extensions.get_extension_for_class(x509.SubjectAlternativeName).value}
    assert names & {NEW, "m4", "api.example", ADDRESS} == {NEW, "m4", "api.example"}
    assert f"  m4: {ETCD}: name: n1 → m4" in short_commands(plan.step("edit-files"))


@pytest.mark.parametrize("change", [("count=10000", "count=20000"), ("spec:", "# note\nspec:"), ("{}\n", "{}\n\n")])
def test_a_file_that_has_changed_stops_every_edit(tmp_path: Path, change: tuple[str, str]) -> None:
    scene = Scene.create(tmp_path)
    survey = scene.survey()
    scene.change(ETCD, *change)
    before = scene.contents()

    assert scene.run(scene.plan(survey).step("edit-files")).code == "restore_file_changed"
    assert [scene.paste(edit_command(each)) for each in join_edits(survey)] == [1]
    assert scene.contents() == before


@pytest.mark.parametrize("style", ["block", "flow", "compact JSON"])
def test_no_secret_leaves_the_node_or_enters_a_digest(tmp_path: Path, style: str) -> None:
    scene = Scene.create(tmp_path)
    flags = ("--auth-token=a swordfish", "--password", "swordfish", "--proxy=https://me:a,swordfish@proxy.example")
    environment = [
        {"name": "A", "value": each}
        for each in ("swordfish", "a: swordfish\n--b=swordfish", "*swordfish", '{"user": "swordfish"}')
    ]
    scene.change(
        ETCD, "    image:", "".join(f"    - {each}\n" for each in flags) + f"    env: {environment}\n    image:"
    )
    restyle(scene.root, style)
    block = "    env:\n    - value: |\n        command: swordfish\n\n        name: swordfish\n    name: etcd\n"
    scene.file(f"{ETCD}.bak").write_text(f"spec:\n  containers:\n  - image: a\n{block}")
    hook = {"clusters": [{"cluster": {"server": f"https://{ADDRESS}/swordfish?a=b,key=swordfish"}}]}
    scene.file("/etc/kubernetes/webhook.conf").write_text(STYLES[style](hook))
    scene.change(FLAGS, '"\n', ' --manifest-url-header=swordfish"\nNAME=swordfish # --node-ip=swordfish\n')
    key = judged(scene.file("/etc/kubernetes/scheduler.conf"))["users"][0]["user"]["client-key-data"]

    output, settings = str(sections("n1", FORMAT, run_survey(scene.shell, scene.root))), scene.survey().settings

    assert "swordfish" not in output
    assert key[100:120] not in output
    for file, text in scene.contents().items():
        file.write_bytes(text.replace(b"swordfish", b"barracuda"))
    assert scene.survey().settings == settings
    assert scene.run(scene.plan().step("edit-files")).exit_code == 0
    assert f"https://{NEW}/barracuda?a=b,key=barracuda" in scene.file("/etc/kubernetes/webhook.conf").read_text()


def test_what_cannot_be_edited_is_found_before_the_approval(tmp_path: Path) -> None:
    scene = Scene.create(tmp_path)
    scene.change("/etc/kubernetes/kubelet.conf", "clusters:", "clusters: [")
    scene.file(f"{ETCD}.rej").write_text("@@ -1 +1 @@\n name: etcd\n")
    scene.file("/etc/kubernetes/cloud.conf").write_text("[Global]\nzone = a\n")
    survey = scene.survey()

    assert [each.text.rpartition(": ")[2] for each in rehearse_edits([survey])] == [
        "/etc/kubernetes/kubelet.conf on n1"
    ]
    refusals = {each.code: each.text for each in scene.plan(survey).findings if each.level == "refuse"}
    assert "kubelet.conf cannot be parsed" in refusals["restore_layout_unsupported"]


def test_five_hardened_members_fit_the_limits_of_systems_manager_and_step_functions(tmp_path: Path) -> None:
    scene, kubeadm = Scene.create(tmp_path), distribution_of("kubeadm")
    for path, text in hardened_files(scene.root).items():
        scene.file(path).parent.mkdir(parents=True, exist_ok=True)
        scene.file(path).write_text(text)
    restyle(scene.root, "comments")
    first = scene.survey().model_dump_json()
    texts = [first.replace(ADDRESS, f"192.0.2.1{number}").replace('n1"', f'n{number}"') for number in range(1, 6)]
    surveys = list(map(NodeSurvey.model_validate_json, texts))

    plan = Move.onto(backup_with(*surveys), *(blank(f"m{number}") for number in range(1, 6))).plan()

    commands = [
        Command(scripts.restore_script(step.script), each.values) for step in plan.steps for each in step.commands
    ]
    commands += (kubeadm.survey(), kubeadm.bundle(surveys[0]), kubeadm.restore_facts(surveys[0]))
    largest = max(len(gzip.compress(start_script("key", each).encode())) for each in commands)
    assert len(plan.step("edit-files").commands) == 5
    assert largest * 4 / 3 < MAX_COMMAND_BYTES * 0.75  # in base64, with room for secrets
    assert len(run_survey(scene.shell, scene.root).stdout) < STDOUT_LIMIT / 2
    assert sum(map(len, texts)) < 262_144 / 3


def test_files_that_a_node_keeps_are_edited_there_and_not_claimed_for_the_bundle(tmp_path: Path) -> None:
    scene, events = Scene.create(tmp_path), ETCD.replace("etcd.yaml", "etcd-events.yaml")
    scene.change(ETCD, "    - --name=", "    - --initial-cluster-state=existing\n    - --name=")
    scene.file(events).write_text(hardened_files(scene.root)[events])
    scene.change(ETCD, "    - --name=", "    - --force-new-cluster\n    - --name=")
    survey = scene.survey()
    nodes = [replace(task_node(survey, shapes.facts(survey)), kept_settings=survey.settings)]

    for step in (edit_kept_files("run", nodes), edit_bundles("run", None, nodes, "", joins=False)):
        assert step
        assert step.commands[0].changes == (f"{events}: initial-cluster-state: existing → new",)


def test_a_flag_that_yaml_takes_for_a_mapping_is_named_by_the_backup_and_by_the_plan(tmp_path: Path) -> None:
    scene = Scene.create(tmp_path)
    scene.change(ETCD, "    - --name=", "    - --prefix=oidc:\n    - --name=")
    survey = scene.survey()
    for findings in (rehearse_edits([survey]), scene.plan(survey).findings):
        assert [each.level for each in findings if f"parsed: {ETCD} on n1" in each.text] == ["warn"]


def test_a_certificate_in_kubelets_kubeconfig_is_checked_and_gives_way_to_a_file(tmp_path: Path) -> None:
    scene, kubelet = Scene.create(tmp_path), "/etc/kubernetes/kubelet.conf"
    shutil.copy(scene.file("/etc/kubernetes/scheduler.conf"), scene.file(kubelet))
    vip = {"spec": {"containers": [{"name": "vip", "env": [{"name": "vip_interface", "value": "absent0"}]}]}}
    scene.file(ETCD).with_name("vip.yaml").write_text(STYLES["compact JSON"](vip))
    survey = scene.survey()

    reports = [scene.run(scene.plan(survey).step(name)).report for name in ("edit-files", "adapt-files")]

    assert kubelet in facts_command(survey).values["certificates"]
    assert set(judged(scene.file(kubelet))["users"][0]["user"]) == {"client-certificate", "client-key"}
    assert "network interface absent0" in str(reports)
