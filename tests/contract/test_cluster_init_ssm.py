"""`holdfast cluster init --ssm` against kubeadm control-plane nodes with a real etcd, behind Run Command's API."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

import pytest

from builders.command_line import CliResult, holdfast
from builders.embedded import home
from builders.kubeadm_node import KubeadmCluster, kubeadm_cluster
from builders.run_command import SESSION, run_command_server
from doubles.memory_state import MemoryClusters
from holdfast.cli.files.spec_file import load_cluster_spec
from holdfast.common.text.command_lines import split_commands
from holdfast.models.cluster import ClusterSpec
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices
from holdfast.runtime.workstation.home import Home
from holdfast_emulator import nodes

EC2, HYBRID = "i-0000000000000000a", "mi-0000000000000000b"
TAGS = {"holdfast": "holdfast", "cluster": "prod 1"}


@dataclass
class Account:
    home: Home
    cluster: KubeadmCluster
    services: AwsServices
    folder: Path

    def register(self, instance: str, tags: Mapping[str, str] = TAGS, *, online: bool = True) -> None:
        node = self.cluster.nodes[instance == HYBRID]
        nodes.register(self.home, instance, node.enter(), tags=tags, online=online, hostname=node.name)

    def init(self, *arguments: str) -> CliResult:
        options = ("--write", str(self.folder), "-o", "json")
        return holdfast("cluster", "init", "prod-1", *arguments, *options, services=self.services)

    @property
    def file(self) -> Path:
        return self.folder / "prod-1.yaml"

    def spec(self) -> ClusterSpec:
        return load_cluster_spec(self.file)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubeadmCluster]:
    with kubeadm_cluster(tmp_path_factory.mktemp("nodes"), 2) as started:
        yield started


@pytest.fixture
def account(cluster: KubeadmCluster, tmp_path: Path) -> Iterator[Account]:
    stack_home = home(tmp_path / "stack")
    with run_command_server(stack_home) as server:
        services = AwsServices(Settings(), SESSION, server.url)
        services.clusters = MemoryClusters()
        made = Account(stack_home, cluster, services, tmp_path)
        made.register(EC2)
        made.register(HYBRID, TAGS | {"holdfast": "node"})
        yield made


def commands_of(hint: str) -> list[str]:
    parts = ((line, part) for line in hint.splitlines() for part in split_commands(line))
    return [line[part.start : part.end] for line, part in parts if part.is_command]


def test_instance_ids_as_people_paste_them_give_a_complete_file(account: Account) -> None:
    result = account.init("--ssm", f"arn:aws:ec2:eu-west-1:111122223333:instance/{EC2},", f" {HYBRID}\t{EC2}")
    assert (result.code, result.stderr) == (0, "")
    spec = account.spec()
    assert (spec.driver, spec.transport.instances) == ("kubeadm", {"n1": EC2, "n2": HYBRID})
    assert spec.schedule


def test_tags_stay_in_the_file(account: Account) -> None:
    assert account.init("--ssm", "cluster=prod 1", "holdfast=").code == 0
    assert account.spec().transport.open_tags == {"cluster": "prod 1", "holdfast": ""}


def test_a_member_that_was_not_named_is_reported(account: Account) -> None:
    assert "etcd also has members on n2" in account.init("--ssm", EC2, "--dry-run").stderr
    assert not account.file.exists()


def test_every_unusable_machine_is_named_with_its_fix(account: Account) -> None:
    stopped, tag = "i-0000000000000000c", "--tags Key=holdfast,Value=holdfast --region eu-west-1"
    account.register(EC2, {})
    account.register(HYBRID, {}, online=False)
    error = account.init("--ssm", EC2, HYBRID, stopped, "--region", "eu-west-1").error
    assert all(text in error["message"] for text in (stopped, f"offline on {HYBRID} (n2)", f"missing on {EC2} (n1)"))
    assert commands_of(error["hint"]) == [
        f"aws ec2 start-instances --instance-ids {stopped} --region eu-west-1",
        "aws ssm describe-instance-information --region eu-west-1",
        "sudo systemctl restart amazon-ssm-agent",
        f"aws ec2 create-tags --resources {EC2} {tag}",
        f"aws ssm add-tags-to-resource --resource-type ManagedInstance --resource-id {HYBRID} {tag}",
    ]
    assert not account.file.exists()


def test_the_fix_for_another_stacks_tag_admits_only_this_stack(account: Account) -> None:
    account.register(EC2, {"holdfast": "other"})
    hint = account.init("--ssm", EC2, HYBRID).error["hint"]
    assert commands_of(hint) == [f"aws ec2 create-tags --resources {EC2} --tags Key=holdfast,Value=holdfast"]
    assert "should no longer back them up" in hint


@pytest.mark.parametrize("words", [["cp-1"], [EC2, "a=b"], ["Key=a,Value=b"], ["a=b", "a=c"], [","], [EC2, "-F", "x"]])
def test_what_selects_no_machines_is_a_usage_error(account: Account, words: list[str]) -> None:
    assert account.init("--ssm", *words).error["code"] == "usage"


@pytest.mark.parametrize(
    "transport",
    [
        "\n  kind: ssh\n  user: root\n  credentials: holdfast/prod-1/ssh\n  nodes:\n  - {name: old, host: 192.0.2.1}",
        " {kind: ssm, tags: {cluster: old}}",
        "\n  kind: ssm\n  nodes:\n  - name: old\n    instance: i-0000000000000000f",
    ],
    ids=["ssh", "tags", "ids"],
)
def test_update_replaces_the_machines_and_keeps_the_rest_of_the_file(account: Account, transport: str) -> None:
    head, tail = "# ours\nid: prod-1\ndriver: kubeadm\ntransport:", "\n# a week\nretention: {keep_last: 28}\n"
    account.file.write_text(head + transport + tail)
    result = account.init("--update", "--ssm", EC2, HYBRID)
    assert result.code == 0, result.stderr
    assert account.spec().transport.instances == {"n1": EC2, "n2": HYBRID}
    text = account.file.read_text()
    assert (text.startswith(head), text.endswith(tail)) == (True, True)
