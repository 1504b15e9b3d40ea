"""One restore of a real kubeadm, after changes on which the newer pods rely. Requests to the Services judge it."""

import json
import time
from pathlib import Path

import pytest

from builders.moving_cluster import moving_cluster
from builders.serving_cluster import ServingCluster
from builders.undoes import Object, binding, obj
from builders.waiting import wait_for
from holdfast.errors import HoldfastError
from lab.client import PORT
from lab.node import REGISTRY
from lab.pod_network import why_no_pod_network
from lab.release import SHELL

pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.timeout(2400),
    pytest.mark.skipif(bool(why_no_pod_network()), reason=why_no_pod_network()),
]
UPGRADED = ("configured", "named-port", "numbered-port", "permitted", "agent", "local-agent")
UNCHANGED = ("web", "db", "recreated", "switched")
WEBHOOK = "validatingwebhookconfiguration/policy"


def release(name: str, version: int) -> list[Object]:
    """Return what a chart installs. Each application is named after what its second version changes."""
    is_agent = name.endswith("agent")
    workload, service = ServingCluster.manifests(name, "DaemonSet" if is_agent else "Deployment")
    pod, others = workload["spec"]["template"]["spec"], []
    (container,) = pod["containers"]
    container["env"][0]["value"] = f"{name}-{version}"
    if is_agent:
        del workload["spec"]["replicas"], pod["nodeSelector"]
        service["spec"]["internalTrafficPolicy"] = "Local" if name == "local-agent" else "Cluster"
        # Like any server that is updated under load, it outlasts its endpoint.
        container["lifecycle"] = {"preStop": {"sleep": {"seconds": 3}}}
    elif name.endswith("port"):
        port = PORT + version
        container["env"].append({"name": "PORT", "value": str(port)})
        container["ports"], container["readinessProbe"]["tcpSocket"] = (
            [{"name": "http", "containerPort": port}],
            {"port": port},
        )
        service["spec"]["ports"][0]["targetPort"] = "http" if name == "named-port" else port
    elif name == "configured":
        others.append(obj("ConfigMap", f"default/settings-{version}", data={"LEVEL": str(version)}))
        container["envFrom"] = [{"configMapRef": {"name": f"settings-{version}"}}]
    elif version > 1:
        others += [obj("ServiceAccount", "default/reader"), binding("default/reader", "view", "default/reader")]
        pod["serviceAccountName"] = "reader"
    return [*others, workload, service]


def patch(cluster: ServingCluster, target: str, path: str, value: object) -> None:
    operation = json.dumps([{"op": "replace", "path": path, "value": value}], separators=(",", ":"))
    cluster.kubectl(f"patch {target} --type=json -p {operation}")


def wait_for_answers(cluster: ServingCluster, version: int, **others: str) -> None:
    wanted = {name: name for name in UNCHANGED} | {name: f"{name}-{version}" for name in UPGRADED} | others

    def is_settled() -> bool:
        time.sleep(2)
        try:
            items = json.loads(cluster.kubectl("get deploy,ds,pods -A -l app -o json"))["items"]
        except HoldfastError:
            return False
        return all(map(_is_steady, items)) and all(cluster.answers() == wanted for _ in range(3))

    try:
        wait_for(is_settled, "the applications", 400)
    except AssertionError as error:
        raise AssertionError(f"{cluster.answers()}\n{cluster.kubectl('get pods,rs -A')}") from error


def _is_steady(each: Object) -> bool:
    status = each["status"]
    if each["kind"] == "Pod":
        return "deletionTimestamp" not in each["metadata"] and bool(
            status.get("containerStatuses", [{}])[0].get("ready")
        )
    if each["kind"] == "DaemonSet":
        return bool(status.get("updatedNumberScheduled") == status["desiredNumberScheduled"])
    return bool(status.get("updatedReplicas") == status.get("replicas"))


def change(cluster: ServingCluster) -> None:
    cluster.apply(*(each for name in UPGRADED for each in release(name, 2)))
    cluster.kubectl("delete configmap/settings-1 service/recreated")
    cluster.deploy("recreated")
    cluster.apply(cluster.manifests("switched-green")[0])
    patch(cluster, "service/switched", "/spec/selector/app", "switched-green")
    cluster.kubectl("delete deploy/switched")
    wait_for_answers(cluster, 2, switched="switched-green")
    authority = cluster.issue_webhook_certificate()
    cluster.kubectl("set env deploy/policy -n policy RELEASE=2")
    cluster.kubectl("rollout status deploy/policy -n policy --request-timeout=0")
    patch(cluster, WEBHOOK, "/webhooks/0/clientConfig/caBundle", authority)
    wait_for_answers(cluster, 2, switched="switched-green")


def test_requests_fail_only_where_the_plan_says_so_and_every_namespace_can_create_pods(tmp_path: Path) -> None:
    with moving_cluster(tmp_path) as (moving, holdfast):
        cluster = ServingCluster(moving.site, tmp_path)
        patch(cluster, WEBHOOK, "/webhooks/0/namespaceSelector/matchExpressions/0/values", ["kube-system"])
        cluster.apply(*(each for name in UPGRADED for each in release(name, 1)))
        for name in UPGRADED:
            cluster.look_up(name)
        cluster.deploy("recreated")
        cluster.deploy("switched")
        wait_for_answers(cluster, 1)
        holdfast.register(*cluster.lab.nodes)
        backup = holdfast.back_up()
        change(cluster)

        with cluster.watch(*UPGRADED, *UNCHANGED) as failed:
            outcome = holdfast.succeed(backup=backup, allow=["cluster_healthy"])
            wait_for_answers(cluster, 1)

        print(failed, *outcome.warnings, sep="\n")  # noqa: T201 - the seconds, for `pytest -s`
        planned = [each for each in outcome.warnings if each.startswith(("Services lose", "clients of these Services"))]
        named = {
            name for name in failed if any(f"default/{name}" in each.replace(",", " ").split() for each in planned)
        }
        assert (
            {name for name, seconds in failed.items() if seconds}
            <= named
            == {"switched", "numbered-port", "local-agent"}
        )
        assert any("RoleBinding default/reader" in each for each in outcome.warnings)
        wait_for(lambda: "reader" not in cluster.kubectl("get rolebindings"), "the end of the lent permission", 120)
        assert "RELEASE" not in cluster.kubectl("get pods -n policy -o json")
        for namespace in ("default", "policy", "kube-system"):
            cluster.kubectl(f"run probe -n {namespace} --image={REGISTRY}/{SHELL} --dry-run=server")
