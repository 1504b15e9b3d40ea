"""health.sh sends the lines that explain a failure, without secrets, and lets etcd's own tool judge a database."""

from datetime import datetime, timedelta
from itertools import permutations
from pathlib import Path

import pytest

from builders.real_etcd import real_snapshot, restore
from builders.restore_node import RestoreNode
from holdfast.formats.node_output.etcd_log import shows_damaged_data
from holdfast.formats.node_output.program_logs import LOG_MARKS, read_logs
from holdfast.formats.node_output.wal_head import cluster_id_in
from holdfast.models.health import HealthProbe
from holdfast.models.restore import RestoreFacts

VALUES = dict.fromkeys(("uses_runtime", "etcd_responds", "api_log", "kubectl"), "") | {"log_marks": LOG_MARKS}
STARTED = '{"level":"info","msg":"ready to serve client requests"}'
# Lines as etcd 3.5, kubelet 1.34 and K3s write them.
PANIC = "panic: freepages: failed to get all reachable pages (page 12: multiple references)"
NO_ADDRESS = (
    '2026-12-29T10:42:27.1Z stderr F {"level":"fatal","ts":"2026-12-29T10:42:27Z","caller":"etcdmain/etcd.go:204",'
    '"msg":"discovery failed","error":"listen tcp 192.0.2.11:2380: bind: cannot assign requested address"}'
)


@pytest.fixture(params=["dash", "busybox"])
def node(request: pytest.FixtureRequest, tmp_path: Path) -> RestoreNode:
    return RestoreNode(tmp_path / "node", request.param)


def probe(node: RestoreNode, *log: str, state: str = "failed", **values: str) -> HealthProbe:
    (node.folder / "journal").write_text("\n".join((*log, "")))
    node.stubs |= {"journalctl": f"cat {node.folder}/journal", "systemctl": f"echo {state}"}
    report = node.run_ok("facts", probes_health="1", service="k3s", etcd_log="unit k3s", **VALUES | values)
    health = RestoreFacts.model_validate(report).health
    assert health
    return read_logs(health, etcd_responds=False)


def test_the_last_fatal_line_since_the_last_start_is_quoted(node: RestoreNode) -> None:
    noise = ("goroutine 1 [running]:", 'E1229 10:42:28.5 47 log.go:32] "Failed to get status"')
    assert shows_damaged_data(probe(node, PANIC, *noise).etcd_log)
    assert probe(node, PANIC, STARTED).etcd_log == ""
    assert probe(node, PANIC, STARTED, *noise).service_log == '"Failed to get status"'
    assert probe(node, NO_ADDRESS).etcd_log.startswith("discovery failed: listen tcp 192.0.2.11:2380: bind: cannot")
    assert (probe(node, PANIC, state="active").service, probe(node, PANIC, state="active").service_log) == ("up", "")


@pytest.mark.parametrize(
    "text",
    [
        "proxy http://user:hunter2@proxy.example:3128 failed",
        "invalid token K10abc123::server:hunter2",
        "unknown flag --token hunter2",
        "K3S_TOKEN=hunter2 is wrong",
        'bad config: password: "hunter2"',
        'secret=\\"hunter2\\"',
        "Authorization: Bearer hunter2",
        "Authorization: Basic hunter2",
        "EnvVar{Name:A,Value:x,hunter,ValueFrom:nil,},EnvVar{Name:B,Value:hunter,ValueFrom:nil,}",
        "EnvVar{Name:A,Value:hunter",
        'invalid argument "hunter" for "--client-secret" flag',
        'invalid value "hunter" for flag -auth-token: parse error',
        'keys[0].secret: Invalid value: "hunter"',
        'Post \\"https://logs.example/api/v1/hunter?timeout=30s\\": EOF',
        "https://hooks.example/audit?api_key=hunter",
        'does not take any arguments, got ["hunter"]',
        "password='correct hunter'",
        "cannot unmarshal !!str `hunter2...` into int",
        'parse \\"postgres://k3s:hunter/2@db:5432/k3s\\": invalid port \\":hunter\\" after host',
        "postgres://k3s:p@hunter@db:5432/k3s",
        "invalid DSN k3s:hunter2@tcp(db:3306)/k3s",
        'password: \\"correct hunter battery\\"',
        'token \\"hunter\\" is invalid',
        'keys[0].secret: Invalid value: \\"hunter\\"',
        '{"apiKey":"hunter"}',
        "api_key=hunter",
        "passphrase=hunter pwd=hunter",
        '{"password": "correct hunter"}',
        "authorization: basic hunter2==",
        "the token hunter12-0000-4000-8000-0123456789ab has expired",
        "illegal key QwErTyUiOphunterJkLzXw==",
        "bootstrap hunter.2123456789abcdef was rejected",
        "illegal key c2VjcmV0IGlzhunter2cmV0K3NlY3JldA==",
    ],
)
def test_a_quoted_line_has_no_secret(node: RestoreNode, text: str) -> None:
    health = probe(node, f'time="2026-12-29T10:42:27Z" level=fatal msg={text}')
    assert ("***" in health.service_log, "hunter" in health.model_dump_json()) == (True, False)


def klog(level: str, text: str, age_s: int = 5, site: str = "main.go:1") -> str:
    return f"{level}{datetime.now().astimezone() - timedelta(seconds=age_s):%m%d %H:%M:%S.%f} 7 {site}] {text}"


def test_the_digest_counts_similar_lines_as_one_and_leaves_out_holdfasts_probes(node: RestoreNode) -> None:
    log = (
        klog("E", "an old error", age_s=4000, site="old.go:1"),
        *(klog("E", f"dial tcp 192.0.2.{host}:2379: timeout (id 9f{host}c)", 300) for host in range(1, 41)),
        klog("W", '\x1b[31mthe disk is "odd" \\', site="disk.go:2"),
        '{"level":"warn","msg":"rejected connection","error":"tls: first record does not look like a TLS handshake"}',
    )
    refused, odd = probe(node, *log).program("service").messages
    assert (refused.text, refused.count) == ("dial tcp 192.0.2.40:2379: timeout (id 9f40c)", 40)
    assert 299 <= (refused.age_s or 0) < 360
    assert odd.text == ' [31mthe disk is "odd" \\'


def test_a_flood_hides_no_other_message_and_fits_into_the_report(node: RestoreNode) -> None:
    words = ["".join(letters) for letters in permutations("abcdef")]
    flood = (klog("E", f'"Error syncing pod" pod="{word}" {word * 300}', site="pods.go:1") for word in words)
    health = probe(node, klog("E", "the network is not ready", site="network.go:1"), *flood)
    assert health.program("service").messages[0].text == "the network is not ready"


def test_systemds_restarts_are_counted_and_its_last_run_is_described(node: RestoreNode) -> None:
    log: list[str] = []
    for run, age_s in enumerate((200, 140, 80, 20), start=1):
        log += [klog("I", '"Started kubelet"', age_s), "k3s.service: Main process exited, code=killed, status=9/KILL"]
        log.append(f"k3s.service: Scheduled restart job, restart counter is at {run}.")
    service = probe(node, *log).program("service")
    assert (service.restarts, service.last_end) == (4, "systemd reports code=killed, status=9/KILL")
    assert 79 <= service.looping_s < 140


def test_paths_and_flags_stay_readable(node: RestoreNode) -> None:
    text = "Error: open /etc/kubernetes/EncryptionConfig2.yaml for --encryption-provider-config: no such file"
    assert probe(node, text).service_log == text


def test_etcds_tool_judges_the_database_and_leaves_it_unchanged(node: RestoreNode) -> None:
    node.write_data()
    file, database = node.data / "member/snap/db", real_snapshot("a")[:-32]
    file.write_bytes(database)
    sound = probe(node)
    assert (sound.data, sound.revision > 0, file.read_bytes() == database) == ("sound", True, True)
    for damaged in (bytes(len(database)), database[:8192] + bytes(len(database) - 8192)):
        file.write_bytes(damaged)
        assert probe(node).data == "damaged"


def test_other_data_folders_are_listed_with_their_cluster_and_revision(node: RestoreNode, tmp_path: Path) -> None:
    snapshot = tmp_path / "snapshot.db"
    snapshot.write_bytes(real_snapshot("a"))
    places = (node.folder / "etcd.bak", node.data / "my copy", node.keep / "old")
    node.write_data()
    for place in places:
        assert restore(snapshot, place).returncode == 0

    folders = probe(node, reads_folders="1", own_url="http://localhost:2380").folders

    assert {each.path for each in folders} == {f"{each}/member" for each in places[:2]}
    assert all(each.is_own and each.revision and each.db_size and each.wal_size for each in folders)
    # The id of an etcd with the default settings, as in etcd's manual.
    assert {cluster_id_in(bytes.fromhex(each.log_head)) for each in folders} == {"cdf818194e3a8c32"}
    assert not any(each.is_own or each.revision for each in probe(node, own_url="http://localhost:2380").folders)


def test_a_long_error_keeps_its_cause(node: RestoreNode) -> None:
    line = probe(node, f"Error: failed to list *core.Secret: unable {'to go on: ' * 90}invalid padding").service_log
    assert (" unable " in line, line.endswith("invalid padding")) == (True, True)


@pytest.mark.parametrize(
    ("answer", "state"),
    [
        ('pods "a" is forbidden: violates PodSecurity "restricted:latest"', "passed"),
        ('admission webhook "policy.example" denied the request: no owner', "passed"),
        ("ValidatingAdmissionPolicy a with binding a denied request: failed expression: false", "passed"),
        ("ValidatingAdmissionPolicy a with binding a denied request: failed to configure binding: no params", "failed"),
        ("ValidatingAdmissionPolicy a with binding a denied request: expression b resulted in error: c", "unknown"),
        ('pods is forbidden: User "a" cannot create resource "pods"', "unknown"),
        ("Timeout: request did not complete within requested timeout", "failed"),
        ('Internal error occurred: failed calling webhook "policy.example": context deadline exceeded', "failed"),
    ],
)
def test_only_a_working_policy_may_reject_the_dry_run(node: RestoreNode, answer: str, state: str) -> None:
    lease = '{"spec":{"leaseDurationSeconds":15,"renewTime":"2020-01-01T00:00:00.000000Z"}}'
    node.stubs |= {"kubectl": f"[ $1 = get ] || {{ echo 'Error from server: {answer}'; exit 1; }}; echo '{lease}'"}
    report = node.run_ok("facts", probes_health="1", service="", etcd_log="", **VALUES | {"kubectl": "kubectl"})
    health = HealthProbe.model_validate(report["health"])
    assert (health.proof("pods").state, health.proof("kube-scheduler").state) == (state, "failed")
    assert bool(health.webhook) == ("failed calling" in answer)


@pytest.mark.parametrize(
    ("error", "state"),
    [
        ("(TooManyRequests): storage is (re)initializing", "failed"),
        ("(TooManyRequests): Too many requests, please try again later.", "unknown"),
    ],
)
def test_a_failed_cache_is_told_apart_from_a_busy_server(node: RestoreNode, error: str, state: str) -> None:
    node.stubs |= {"kubectl": f"case $3 in /api/v1/pods?r*) echo 'Error from server {error}' && exit 1 ;; esac"}
    report = node.run_ok("facts", probes_health="1", service="", etcd_log="", **VALUES | {"kubectl": "kubectl"})
    assert HealthProbe.model_validate(report["health"]).proof("cache").state == state


def test_an_exit_that_is_logged_as_a_plain_error_is_fatal(node: RestoreNode) -> None:
    line = 'E1230 05:35:51.0 35 kubelet.go:1704] "Failed to start ContainerManager" err="start cpu manager error"'
    assert probe(node, line).program("service").is_fatal


def test_a_leaders_exit_counts_until_the_controllers_work_again(node: RestoreNode) -> None:
    restarted = (
        'E1230 05:37:20.5 1 namespaced_resources_deleter.go:168] "Unable to get any supported resources from server"',
        "I1230 05:37:22.6 1 secure_serving.go:211] Serving securely on 127.0.0.1:10257",
    )
    working = 'I1230 05:37:40.1 1 shared_informer.go:356] "Caches are synced" controller="garbage collector"'
    assert probe(node, *restarted).program("service").is_fatal
    assert not probe(node, *restarted, working).program("service").is_fatal


def test_an_unrelated_line_is_not_quoted(node: RestoreNode) -> None:
    log = (
        'E1230 05:35:51.0 1 reflector.go:205] "Failed to watch" err="nodes is forbidden"',
        'I1230 05:35:52.0 1 shared_informer.go:356] "Caches are synced"',
        '{"level":"warn","msg":"request stats"}',
        'E1230 05:35:53.0 35 pod_workers.go:1324] "Error syncing pod, skipping" err="no volume" pod="shop/cart"',
    )
    assert probe(node, *log).etcd_log == ""


def test_kubectls_tables_name_the_workloads_without_a_ready_pod(node: RestoreNode) -> None:
    nodes = '{"items":[{"metadata":{"name":"w1"},"status":{"conditions":[{"type":"Ready","status":"Unknown"}]}}]}'
    condition = '{"type":"Available","status":"False","reason":"ServiceNotFound"}'
    apis = f'{{"items":[{{"metadata":{{"name":"v1.metrics"}},"status":{{"conditions":[{condition}]}}}}]}}'
    node.stubs["kubectl"] = f"""case $2$3 in
        deployments*) echo 'coredns 0/2 2 0 40d'; echo 'paused 0/0 0 0 40d' ;;
        daemonsets*) echo 'proxy 3 3 0 3 0 kubernetes.io/os=linux 9d'; echo 'cni 3 3 2 3 2 <none> 9d' ;;
        pods*) echo 'coredns-5d-x 0/1 CrashLoopBackOff 6 (2m1s ago) 40d'; echo 'etcd-n1 1/1 Running 9 (3d ago) 40d' ;;
        */pods/coredns*) echo '{{"lastState":{{"terminated":{{"exitCode":137,"reason":"OOMKilled"}}}}}}' ;;
        */events*) echo '{{"items":[{{"message":"old"}},{{"message":"Liveness probe failed: token=hunter2"}}]}}' ;;
        */apiservices*) echo '{apis}' ;;
        */nodes*) echo '{nodes}' ;;
    esac"""
    report = node.run_ok("facts", probes_health="1", service="", etcd_log="", **VALUES | {"kubectl": "kubectl"})
    health = HealthProbe.model_validate(report["health"])
    assert health.proof("aggregation").detail == "v1.metrics (ServiceNotFound)"
    state = health.cluster
    assert state
    assert [(each.name, each.age) for each in state.workloads] == [("coredns", "40d"), ("proxy", "9d")]
    assert [(each.name, each.age, each.exit_code) for each in state.pods] == [("coredns-5d-x", "2m1s", 137)]
    assert state.pods[0].warning == "Liveness probe failed: token=***"
    assert [(each.type, each.nodes) for each in state.conditions] == [("NotReady", ("w1",))]
