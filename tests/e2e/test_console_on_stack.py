"""Restores from the AWS console: the lines of its page, pasted into bash with the real AWS CLI, with IAM enforced."""

import json
import os
import re
import subprocess
import textwrap
from dataclasses import dataclass
from pathlib import Path

import pytest

from builders import embedded
from builders.kubernetes_api import kubernetes_api
from builders.kubernetes_state import KubernetesApiServer
from builders.nodes_on_stack import ACCOUNT, Site
from builders.product import DEADLINE_S
from builders.rancher_scene import SETTINGS
from builders.stack_roles import make_role, physical_id, session_as
from builders.waiting import wait_for
from doubles.rancher.api import rancher_api
from doubles.rancher.clusters import PROVISIONED, add_cluster
from doubles.rancher.planner import Planner, add_snapshot
from e2e.test_restore_on_stack import Restores, name_of
from holdfast.adapters.credentials.kubeconfig import build_kubeconfig
from holdfast.adapters.rancher.client import RancherClient
from holdfast.catalogue.catalog import find_backup
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.models.cluster import ClusterSpec
from holdfast.restore.records.run_state import change_status, find_record

pytestmark = pytest.mark.exhaustive
AWS_CLI = embedded.PROJECT / ".tools/awscli/bin/aws"
PAGE = embedded.PROJECT / "docs/how-to/console.md"
CLUSTER, PLACE = "by-rancher", "fleet-default/by-rancher"


@dataclass
class CloudShell:
    """The shell of one person, who has AuditorPolicy and one other policy of the stack."""

    site: Site
    folder: Path
    person: str
    policy: str

    def paste(self, *blocks: str, **variables: str) -> str:
        """Run the page's lines, with `variables` in place of the page's examples."""
        policies = (physical_id(self.site, f"{each}Policy") for each in ("Auditor", self.policy))
        role = make_role(self.site.client("iam"), f"console-{self.policy}", *policies)
        keys = session_as(self.site, role, self.person).get_credentials()
        environment = self.site.info.environment | {
            "AWS_ACCESS_KEY_ID": keys.access_key,
            "AWS_SECRET_ACCESS_KEY": keys.secret_key,
            "AWS_SESSION_TOKEN": keys.token,
            "AWS_EC2_METADATA_DISABLED": "true",
            "HOME": str(self.folder),
            "PATH": f"{AWS_CLI.parent}:{os.environ['PATH']}",
        }
        lines = "\n".join(blocks)
        for name, value in variables.items():
            lines, count = re.subn(rf"^{name}=.*$", f"{name}='{value}'", lines, flags=re.MULTILINE)
            assert count == 1, name
        command = ["bash", "-eo", "pipefail", "-c", lines]
        done = subprocess.run(command, cwd=self.folder, env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    @property
    def arn(self) -> str:
        return f"arn:aws:sts::{ACCOUNT}:assumed-role/console-{self.policy}/{self.person}"


def test_latest_is_the_newest_good_backup(site: Site) -> None:
    restores = Restores(site)
    restores.take_backup()
    execution = restores.start(backup="latest")
    assert restores.end_of(execution)["error"] == "cluster_healthy"
    assert restores.wait_for_outcome(name_of(execution)).backup_id == restores.backup


def test_the_pasted_lines_start_and_approve_a_restore_by_rancher(site: Site, tmp_path: Path) -> None:
    if not AWS_CLI.exists():
        pytest.skip("NOT TESTED without the AWS CLI: `make test-rest` installs it")
    setup, start, read, approve = map(textwrap.dedent, re.findall(r"(?:^    .*\n)+", PAGE.read_text(), re.MULTILINE))
    anna, ben = CloudShell(site, tmp_path, "anna", "Operator"), CloudShell(site, tmp_path, "ben", "Approver")
    names, services = (
        {"STACK": site.client("cloudformation").describe_stacks()["Stacks"][0]["StackName"]},
        site.services,
    )
    names["CLUSTER"] = CLUSTER
    nodes = KubernetesApiServer(enter={node.name: node.enter() for node in site.cluster.nodes})
    with kubernetes_api(nodes) as api, rancher_api() as rancher:
        add_cluster(rancher, "c-m-1", CLUSTER, settings=SETTINGS, downstream=api)
        add_snapshot(rancher, PLACE, "nightly")
        Planner(rancher, skipped_phases=("PostRestorePodCleanup", "InitialRestartCluster")).add_control_plane(PLACE)
        secret = f"holdfast/{CLUSTER}/kubernetes"
        site.client("secretsmanager").create_secret(
            Name=secret,
            SecretString=build_kubeconfig(CLUSTER, RancherClient(rancher.access).access("c-m-1")).get_secret_value(),
            KmsKeyId=site.info.outputs["SecretsKeyArn"],
        )
        transport = {"kind": "kubernetes", "credentials": secret, "via": "pod", "image": "busybox:1"}
        apply_cluster(
            services, ClusterSpec.model_validate({"id": CLUSTER, "driver": "kubeadm", "transport": transport})
        )

        execution = json.loads(anna.paste(setup, start, **names, INPUT='{"rancher": {}}'))["executionArn"]
        run = name_of(execution)

        def waiting_or_ended() -> object:
            record = find_record(services, CLUSTER, run)
            return record and (record.question or record.outcome)

        wait_for(waiting_or_ended, "the plan", DEADLINE_S)
        assert "etcdSnapshotRestore" not in rancher.objects[PROVISIONED][PLACE]["spec"]["rkeConfig"]
        shown = ben.paste(setup, read, approve, **names, RUN=run)
        ended = site.wait_for_execution(execution)
        assert ended["status"] == "SUCCEEDED", ended.get("cause")
        follow_up = site.wait_for_execution(site.backup_arn(json.loads(ended["output"])["followed_by"]))
        assert follow_up["status"] == "SUCCEEDED", follow_up.get("cause")
        assert rancher.objects[PROVISIONED][PLACE]["spec"]["rkeConfig"]["etcdSnapshotRestore"]["generation"] == 1
    status = change_status(services, CLUSTER, run)
    assert status.plan
    assert status.plan.emergency
    assert status.approval
    assert find_backup(services.reader, CLUSTER, status.plan.emergency)
    assert all(fact in shown for fact in (f"{CLUSTER}-nightly", status.plan.emergency, anna.arn))
    assert (status.plan.requested_by, status.approval.approved_by) == (anna.arn, ben.arn)
    assert status.approval.digest == status.plan.digest
