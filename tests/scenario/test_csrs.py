"""Kubelet certificate requests, from the plan's step to the API, with the real scripts, a real etcd and an `oc`."""

import base64
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest

from builders.csr_cluster import CsrCluster, machine_object, node_object, now
from builders.csrs import NODE_GROUPS, W1, W2, client, pem, serving, subject_of
from builders.openshift_api import OpenShiftApi, openshift_api
from doubles.openshift import csrs
from doubles.openshift.layout import BOOTSTRAPPER
from holdfast.distributions.openshift.csr import verdicts_of
from holdfast.distributions.openshift.csr_plan import csr_steps
from holdfast.models.csr import CLIENT_SIGNER, SERVING_SIGNER, CsrNode, CsrPage
from holdfast_emulator.machines.apiserver.kinds import kind_by_name

BOTH_SIGNERS = f"{CLIENT_SIGNER} {SERVING_SIGNER}"
# Do not wait for further requests.
NO_WAIT = {"quiet_s": "0"}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OpenShiftApi]:
    with openshift_api(tmp_path_factory.mktemp("csrs")) as up:
        yield up


@pytest.fixture
def cluster(server: OpenShiftApi, tmp_path: Path) -> CsrCluster:
    made = CsrCluster(server, tmp_path / "host").clear()
    made.put(node_object(W1), node_object(W2))
    return made


def page_of(cluster: CsrCluster, **values: str) -> CsrPage:
    result = cluster.run(**{"signers": BOTH_SIGNERS} | values)
    assert result.exit_code == 0, result
    return CsrPage.model_validate(result.report)


def verdict_codes(page: CsrPage) -> dict[str, str]:
    return {each.name: each.code for each in verdicts_of(page, frozenset())}


def test_a_kubelet_gets_both_certificates_in_two_waves(cluster: CsrCluster) -> None:
    """An unknown node that sends a request at the same time gets no certificate."""
    cluster.before_round = cluster.kubelets(W1)
    cluster.put(client("mallory", "csr-m", at=now()))
    cluster.scene(csr_steps("n1"), **NO_WAIT).run_phase("Finished")
    assert cluster.approved() == {"csr-a-worker-1", "csr-b-worker-1"}


@pytest.mark.parametrize("shell", ["dash", "bash", "busybox"])
def test_page_lists_pending_requests_and_their_nodes(server: OpenShiftApi, tmp_path: Path, shell: str) -> None:
    cluster = CsrCluster(server, tmp_path / "host", shell).clear()  # type: ignore[arg-type]
    cluster.put(node_object(W1), node_object(W2), machine_object("m1", "worker-1", *W1.addresses))
    cluster.put(client(name="csr-1", at=now()), serving(name="csr-2", at=now()), client(name="csr-3", at=now()))
    cluster.put({**client(name="csr-4", at=now()), "status": {"conditions": [{"type": "Denied", "status": "True"}]}})
    page = page_of(cluster)
    assert verdict_codes(page) == {"csr-1": "superseded", "csr-2": "own_addresses", "csr-3": "returns"}
    assert [each.name for each in page.nodes] == ["worker-1"]
    assert page.nodes[0].addresses == W1.addresses
    assert page.machines is not None
    assert page.machines[0].addresses == W1.addresses
    assert (page.next, page.not_ready, page.not_ready_count) == ("", ("worker-1",), 1)


@pytest.mark.exhaustive
def test_many_requests_are_approved_page_by_page(cluster: CsrCluster) -> None:
    nodes = [
        CsrNode(
            name=f"worker-{number:03}",
            ready="Unknown",
            addresses=(f"worker-{number:03}", f"10.0.{number // 100}.{number % 100}"),
        )
        for number in range(90)
    ]
    cluster.put(*map(node_object, nodes), *(client(each.name, f"csr-{each.name}", at=now()) for each in nodes))
    cluster.put(*(client("worker-9", f"csr-hostile-{number}", at=now()) for number in range(30)))
    cluster.scene(csr_steps("n1")[:1], **NO_WAIT).run_phase("Finished")
    assert cluster.approved() == {f"csr-{each.name}" for each in nodes}
    assert 5000 < cluster.longest_report < 22_000


@pytest.mark.exhaustive
def test_oversized_request_is_reported_and_does_not_block_others(cluster: CsrCluster) -> None:
    import random

    noise = base64.b64encode(random.Random(7).randbytes(60_000))
    cluster.put(client(name="csr-a", request=noise, at=now()), client(name="csr-b", at=now()))
    cluster.scene(csr_steps("n1")[:1], **NO_WAIT).run_phase("Finished")
    assert cluster.approved() == {"csr-b"}
    assert ["csr-a"] in [each["too_large"] for each in cluster.reports]


def test_request_with_an_unusual_name_is_never_approved_or_executed(cluster: CsrCluster) -> None:
    """The API accepts almost any name for a request."""
    names = [
        "x|kubernetes.io/kubelet-serving|\ncsr-good",
        "csr-x --all",
        "$(touch pwned)",
        "-o=yaml",
        'csr"x',
        "csr;x",
        "CSR",
        "*",
    ]
    earlier = now() - timedelta(seconds=1)
    cluster.put(client(name="csr-good", at=now()), *(client("worker-1", name, at=earlier) for name in names))
    cluster.scene(csr_steps("n1")[:1], **NO_WAIT).run_phase("Finished")
    assert cluster.approved() == {"csr-good"}
    assert list(cluster.folder.rglob("pwned")) == []


def test_user_name_cannot_inject_rows(cluster: CsrCluster) -> None:
    user = 'x", "uid": "y"}}]}\n{"name": "worker-1|True|\n'
    cluster.put(client(name="csr-u", username=user, at=now()), client(name="csr-v", groups=["a|b\nc"], at=now()))
    assert verdict_codes(page_of(cluster)) == {"csr-u": "requestor_differs", "csr-v": "groups_differ"}


def test_node_cannot_spoof_the_status_of_another_node(cluster: CsrCluster) -> None:
    """A kubelet sets its own node's addresses, so they may contain anything."""
    liar = CsrNode(name="worker-2", ready="True", addresses=("x\nworker-1|False|192.0.2.66", "192.0.2.12"))
    ready = W1.model_copy(update={"ready": "True"})
    cluster.put(node_object(ready), node_object(liar))
    cluster.put(client("worker-1", at=now()))
    assert verdict_codes(page_of(cluster)) == {"csr-client": "node_ready"}


def test_address_claimed_by_two_nodes_is_reported(cluster: CsrCluster) -> None:
    liar = CsrNode(name="worker-2", ready="True", addresses=("worker-2", "192.0.2.11"))
    cluster.put(node_object(liar), serving(liar, at=now()))
    page = page_of(cluster)
    assert page.shared == ("192.0.2.11",)
    assert verdict_codes(page) == {"csr-serving": "address_shared"}


# Ways in which a kubelet could claim an address of worker-1 without an exact match.
_CLAIMS = {
    "in a longer form": (("2001:db8:0:0::11",), "2001:db8::11"),
    "with an address of IPv4 in it": (("2001:db8::192.0.2.11",), "2001:db8::c000:20b"),
    "in a row without a name": (("x\nworker-2|True|y\nz", "192.0.2.11"), "192.0.2.11"),
}


@pytest.mark.parametrize("how", _CLAIMS)
@pytest.mark.parametrize("shell", ["dash", "busybox"])
def test_shared_address_is_detected_in_any_notation(server: OpenShiftApi, tmp_path: Path, how: str, shell: str) -> None:
    cluster = CsrCluster(server, tmp_path / "host", shell).clear()  # type: ignore[arg-type]
    addresses, wanted = _CLAIMS[how]
    victim = W1.model_copy(update={"addresses": ("worker-1", wanted)})
    liar = CsrNode(name="worker-2", ready="True", addresses=("worker-2", *addresses))
    request = pem(subject_of("worker-2"), ["worker-2"], [wanted])
    cluster.put(*map(node_object, (victim, liar)), serving(liar, request=request, at=now()))
    assert verdict_codes(page_of(cluster)) == {"csr-serving": "address_shared"}


def test_request_is_refused_when_there_are_too_many_shared_addresses_to_list(cluster: CsrCluster) -> None:
    """Otherwise a shared address that was cut from the list would pass as the node's own."""
    liars = [
        CsrNode(name=f"liar-{n}", ready="True", addresses=tuple(f"0.0.{n}.{at}" for at in range(23))) for n in range(3)
    ]
    crowd = [each.model_copy(update={"name": f"crowd-{each.name}"}) for each in liars]
    thief = CsrNode(name="worker-2", ready="True", addresses=("worker-2", "192.0.2.11"))
    asking = [serving(each, f"csr-{each.name}", at=now()) for each in (*liars, thief)]
    cluster.put(*map(node_object, (W1, thief, *liars, *crowd)), *asking)
    assert verdict_codes(page_of(cluster))["csr-worker-2"] == "address_shared"


@pytest.mark.exhaustive
def test_machine_of_a_node_is_found_among_many_unassigned_machines(cluster: CsrCluster) -> None:
    liar = CsrNode(name="worker-2", ready="True", addresses=("worker-2", "192.0.2.99"))
    waiting = [machine_object(f"a-{number:02}", "", f"192.0.3.{number}") for number in range(70)]
    cluster.put(node_object(liar), machine_object("m2", "worker-2", "192.0.2.12"), *waiting)
    cluster.put(serving(liar, at=now()))
    assert verdict_codes(page_of(cluster)) == {"csr-serving": "machine_differs"}


def test_request_recreated_under_the_same_name_is_not_approved(cluster: CsrCluster) -> None:
    """Between the check and the approval, the request is replaced by one with a different uid."""
    good = client(name="csr-1", at=now())
    cluster.put(good)

    def recreate_request(cluster: CsrCluster) -> None:
        if cluster.rounds == 2:
            cluster.put(client("worker-2", "csr-1", uid="00000000-0000-4000-8000-00000000000b", at=now()))

    cluster.before_round = recreate_request
    cluster.scene(csr_steps("n1")[:1], **NO_WAIT).run_phase("Finished")
    assert cluster.approved() == set()
    assert cluster.reports[1]["gone"] == ["csr-1"]


def test_approval_by_an_earlier_attempt_counts(cluster: CsrCluster) -> None:
    made = client(name="csr-1", at=now())
    cluster.put(made)
    line = f"csr-1 {made['metadata']['uid']}"
    assert cluster.run(signers=BOTH_SIGNERS, approve=line).report["approved"] == ["csr-1"]
    before = cluster.get("csr-1")
    assert cluster.run(signers=BOTH_SIGNERS, approve=line).report["approved"] == ["csr-1"]
    assert cluster.get("csr-1") == before


def test_request_denied_in_the_meantime_stays_denied(cluster: CsrCluster) -> None:
    made = client(name="csr-1", at=now())
    cluster.put({**made, "status": {"conditions": [{"type": "Denied", "status": "True"}]}})
    assert cluster.run(signers=BOTH_SIGNERS, approve=f"csr-1 {made['metadata']['uid']}").report["gone"] == ["csr-1"]
    assert cluster.approved() == set()


def test_cluster_without_the_machine_api_is_recognised(cluster: CsrCluster, tmp_path: Path) -> None:
    message = "error: the server doesn't have a resource type"
    stub = f"""case "$*" in *machines*) echo "{message} 'machines'" >&2; exit 1 ;; esac\n"""
    bare = CsrCluster(cluster.server, tmp_path / "bare", stub=stub)
    bare.put(serving(at=now()))
    page = page_of(bare)
    assert page.machines is None
    assert verdict_codes(page) == {"csr-serving": "own_addresses"}


@pytest.mark.parametrize("kind", ["csr", "nodes", "machines"])
def test_failed_query_is_not_treated_as_an_empty_result(cluster: CsrCluster, tmp_path: Path, kind: str) -> None:
    """Treating a failed query for Machines as "no Machines" would skip a check."""
    refused = "The connection to the server localhost:6443 was refused - did you specify the right host or port?"
    stub = f"""case "$* " in *"get {kind}"*) echo '{refused}' >&2; exit 1 ;; esac\n"""
    outage = CsrCluster(cluster.server, tmp_path / "away", stub=stub)
    outage.put(client(at=now()))
    result = outage.run(signers=BOTH_SIGNERS)
    assert result.code == "openshift_api_silent"
    assert "was refused" in result.report["message"]


def test_query_is_retried_after_a_brief_api_outage(cluster: CsrCluster, tmp_path: Path) -> None:
    outage = "mkdir asked 2>/dev/null && { echo 'Unable to connect to the server: EOF' >&2; exit 1; }"
    stub = f"cd {tmp_path} && {outage}\n"
    flaky = CsrCluster(cluster.server, tmp_path / "shaky", stub=stub)
    flaky.put(client(at=now()))
    assert verdict_codes(page_of(flaky)) == {"csr-client": "returns"}


def test_rejected_approval_reports_the_api_error(cluster: CsrCluster, tmp_path: Path) -> None:
    stub = """case "$*" in *approve*) echo 'Error from server (Forbidden): no' >&2; exit 1 ;; esac\n"""
    made = CsrCluster(cluster.server, tmp_path / "forbidden", stub=stub)
    request = client(at=now())
    made.put(request)
    result = made.run(signers=BOTH_SIGNERS, approve=f"csr-client {request['metadata']['uid']}")
    assert result.code == "openshift_api_silent"
    assert "Forbidden" in result.report["message"]


@pytest.mark.exhaustive
def test_a_new_machine_gets_its_certificate_before_it_has_a_node(cluster: CsrCluster) -> None:
    new = CsrNode(name="worker-3", addresses=("worker-3", "192.0.2.13"))
    cluster.put(machine_object("m3", "", *new.addresses))
    cluster.before_round = cluster.kubelets(new)
    cluster.scene(csr_steps("n1"), **NO_WAIT).run_phase("Finished")
    assert cluster.approved() == {"csr-a-worker-3", "csr-b-worker-3"}


def test_only_machines_named_by_the_operator_get_certificates(cluster: CsrCluster) -> None:
    new, other = (CsrNode(name=f"worker-{each}", addresses=(f"worker-{each}",)) for each in (3, 4))
    cluster.before_round = cluster.kubelets(new, other)
    cluster.scene(csr_steps("n1", expected_nodes=["worker-3"]), **NO_WAIT).run_phase("Finished")
    assert cluster.approved() == {"csr-a-worker-3", "csr-b-worker-3"}


@pytest.mark.exhaustive
def test_round_waits_for_a_new_request(cluster: CsrCluster, tmp_path: Path) -> None:
    """A request that was already pending does not end the wait. A new one appears at the third poll."""
    cluster.put(client("mallory", "csr-old", at=now()), serving(name="csr-new", at=now()))
    row = "printf 'csr-old|1|kubernetes.io/kubelet-serving|\\n'; exit 0"
    polls = PollCounter(tmp_path, f'[ "$(wc -l <{tmp_path}/looks)" -gt 2 ] || {{ {row}; }}')
    slow = CsrCluster(cluster.server, tmp_path / "slow", stub=polls.stub)
    assert "csr-new" in verdict_codes(page_of(slow, pause_s="600"))
    assert polls.count() == 4


class PollCounter:
    """Counts how often a round lists the requests. `then` is shell code that runs each time."""

    def __init__(self, folder: Path, then: str = ":") -> None:
        self._file = folder / "looks"
        self.stub = f"""case "$*" in *"get csr -o jsonpath"*)
	echo . >>{self._file}
	{then} ;;
esac
"""

    def count(self) -> int:
        return len(self._file.read_text().splitlines())


@pytest.mark.exhaustive
def test_ready_nodes_end_the_wait_only_with_until_ready(cluster: CsrCluster, tmp_path: Path) -> None:
    """Otherwise the rounds for serving certificates would repeat without a pause."""
    cluster.put(node_object(W1.model_copy(update={"ready": "True"})))
    counts: dict[str, int] = {}
    for until_ready, pause_s in (("1", "600"), ("0", "5")):
        polls = PollCounter(tmp_path)
        before = polls.count() if counts else 0
        made = CsrCluster(cluster.server, tmp_path / until_ready, stub=polls.stub)
        assert page_of(made, pause_s=pause_s, until_ready=until_ready).not_ready_count == 0
        counts[until_ready] = polls.count() - before
    assert counts["1"] < counts["0"]


@pytest.mark.exhaustive
def test_pages_are_ordered_by_name(cluster: CsrCluster) -> None:
    cluster.put(*(client("mallory", f"csr-{number}", at=now()) for number in range(5)))
    first = page_of(cluster, page_size="2")
    second = page_of(cluster, page_size="2", after=first.next)
    third = page_of(cluster, page_size="2", after=second.next)
    assert [sorted(verdict_codes(each)) for each in (first, second, third)] == [
        ["csr-0", "csr-1"],
        ["csr-2", "csr-3"],
        ["csr-4"],
    ]
    assert [(each.next, each.left) for each in (first, second, third)] == [("csr-1", 3), ("csr-3", 1), ("", 0)]


def test_serving_request_for_the_address_of_another_node_is_refused_and_reported(cluster: CsrCluster) -> None:
    request = pem(subject_of("worker-1"), ["worker-1"], ["192.0.2.12"])
    cluster.put(serving(request=request, at=now()))
    scene = cluster.scene(csr_steps("n1")[1:], **NO_WAIT)
    scene.run_phase("Finished")
    assert cluster.approved() == set()
    records = [each for each in scene.journal.records() if each.status == "done" and each.node == "n1"]
    verdict = records[-1].report["verdicts"][0]
    assert (verdict["code"], verdict["node"]) == ("names_differ", "worker-1")
    assert "192.0.2.12" in verdict["why"]


@pytest.mark.exhaustive
@pytest.mark.parametrize("serves", [False, True])
def test_requests_from_the_kubelet_double_pass_the_checks(cluster: CsrCluster, tmp_path: Path, serves: bool) -> None:
    """Here the API sets the requester, rather than the test."""
    request = csrs.build_csr("worker-1", "192.0.2.11", csrs.new_key(tmp_path / "kubelet.key"), serving=serves)
    groups = ("system:serviceaccounts", "system:serviceaccounts:openshift-machine-config-operator")
    user, user_groups = ("system:node:worker-1", ("system:nodes",)) if serves else (BOOTSTRAPPER, groups)
    kind = kind_by_name("csr")
    assert kind
    made = cluster.server.api.impersonate(user, *user_groups).create(kind, "", request)
    assert verdict_codes(page_of(cluster)) == {made["metadata"]["name"]: "own_addresses" if serves else "returns"}


def test_request_with_extra_groups_is_refused(cluster: CsrCluster) -> None:
    cluster.put(serving(groups=[*NODE_GROUPS, "system:masters"], at=now()))
    assert verdict_codes(page_of(cluster)) == {"csr-serving": "groups_differ"}
