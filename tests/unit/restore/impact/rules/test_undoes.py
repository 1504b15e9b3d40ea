"""The rules for what a restore undoes. scenario/test_object_undoes.py has real controllers judge the dangers."""

import base64
import shlex
from collections import Counter
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from builders import restore_shapes as shapes
from builders.broken_steps import plan_restore
from builders.changes import restore_plan
from builders.undoes import Object, binding, obj, pod_template, volume
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.models.restore import RestorePlan
from holdfast.restore.impact.rules.changes import DEFINITIONS, Changes, Effect, ObjectChange, Present
from holdfast.restore.impact.rules.prevention import MAX_PREVENTED, failed_paths
from holdfast.restore.impact.rules.rules import RULES, effects_in_backup, effects_of, reading_rank
from holdfast.restore.impact.rules.section import Assessment, describe_undoes, to_do_list, with_undoes
from holdfast_emulator.pki import issue_ca

type Pair = tuple[Object, Object]

NOW = datetime(2026, 11, 20, 14, 2, tzinfo=UTC)
PENDING = {"deletionTimestamp": "2026-11-20T03:00:00Z"}
RESOURCES = {"Ingress": "ingresses", "NetworkPolicy": "networkpolicies", "CustomResourceDefinition": DEFINITIONS}


def change(before: Object, after: Object) -> ObjectChange:
    either = before or after
    resource = RESOURCES.get(either["kind"], f"{either['kind'].lower()}s")
    metadata = either["metadata"]
    return ObjectChange(ParsedKey(resource, metadata.get("namespace", ""), metadata["name"]), before, after)


def effects(*pairs: Pair) -> list[Effect]:
    objects = [change(*each) for each in pairs]
    found = effects_of(Changes(objects, Present(NOW, "prod-1 LATER"), NOW, Counter({"widgets.a.example": 40})))
    assert found.malformed == 0
    return found.effects


def role(*rules: tuple[str, str], name: str = "deployer", **fields: Any) -> Object:
    written = [{"apiGroups": [""], "verbs": [verb], "resources": [resource]} for verb, resource in rules]
    return obj("ClusterRole", name, rules=written, **fields)


def cron_job(ran: str, **spec: Any) -> Object:
    status = {"lastScheduleTime": f"2026-11-{ran}:00Z"}
    return obj("CronJob", "shop/invoices", spec={"schedule": "0 2 * * *"} | spec, status=status)


def job(*conditions: str, suspend: bool = False) -> Object:
    status = {"conditions": [{"type": each, "status": "True"} for each in conditions]}
    return obj("Job", "shop/migrate", spec={"suspend": suspend}, status=status)


def secret(type_: str = "Opaque", meta: Object | None = None, **data: str) -> Object:
    encoded = {name: base64.b64encode(value.encode()).decode() for name, value in data.items()}
    return obj("Secret", "shop/login", meta, type=type_, data=encoded)


def workload(kind: str, image: str = "db:15", **spec: Any) -> Object:
    return obj(kind, "shop/db", spec={"template": pod_template(f"registry.example/{image}", **spec)})


def definition(*versions: str) -> Object:
    return obj(
        "CustomResourceDefinition", "widgets.a.example", spec={"versions": [{"name": each} for each in versions]}
    )


def balanced(kind: str, type_: str = "LoadBalancer") -> Object:
    return obj(kind, "shop/web", spec={"type": type_}, status={"loadBalancer": {"ingress": [{"ip": "192.0.2.7"}]}})


ADMIN, ACCOUNT = binding("outside", "cluster-admin", "contractor"), obj("ServiceAccount", "shop/ci", {"uid": "1"})
TOKEN = secret("kubernetes.io/service-account-token", {"annotations": {"kubernetes.io/service-account.name": "ci"}})
WEBHOOK = obj("ValidatingWebhookConfiguration", "guard", webhooks=[{"failurePolicy": "Fail"}])
BOOTSTRAP = "bootstrap.kubernetes.io/token"

FINDINGS: list[tuple[str, str, Pair]] = [
    ("retain_lost", "from Retain to Delete", (volume("disk", "Delete"), volume("disk", "Retain"))),
    ("access_regained", "User contractor regains cluster-admin", (ADMIN, {})),
    ("access_regained", "regains cluster-admin", (ADMIN, binding("outside", "view", "contractor"))),
    (
        "access_regained",
        "User b regains edit in shop",
        (binding("shop/x", "edit", "a", "b"), binding("shop/x", "edit", "a")),
    ),
    ("access_regained", "allows again: * secrets", (role(("*", "secrets")), role(("get", "secrets")))),
    ("access_regained", "allows again: get pods", (role(("get", "pods")), {})),
    ("access_regained", "tokens of ServiceAccount shop/ci", (ACCOUNT, {})),
    ("access_regained", "tokens of ServiceAccount shop/ci", (ACCOUNT, obj("ServiceAccount", "shop/ci", {"uid": "2"}))),
    ("access_regained", "works again as ServiceAccount ci", (TOKEN, {})),
    ("access_regained", "lets nodes join", (secret(BOOTSTRAP, expiration="2026-11-21T00:00:00Z"), {})),
    ("cronjob_repeats", "run of 2026-11-20 02:00", (cron_job("19T02:00"), cron_job("20T02:00"))),
    ("cronjob_repeats", "repeats", (cron_job("19T02:00", schedule="@every 1h"), cron_job("20T02:00"))),
    ("cronjob_repeats", "no longer suspended", (cron_job("19T02:00"), cron_job("19T02:00", suspend=True))),
    ("job_repeats", "has finished", (job(), job("Complete"))),
    ("job_repeats", "was deleted", (job(), {})),
    ("disk_gone", "shop/ledger returns without its disk (disks.example vol-d)", (volume("d", "Delete"), {})),
    ("deletion_resumes", "Namespace shop will be", (obj("Namespace", "shop", PENDING), obj("Namespace", "shop"))),
    ("deletion_resumes", "Database shop/a", (obj("Database", "shop/a", PENDING), obj("Database", "shop/a"))),
    ("volume_forgotten", "disks.example vol-d", ({}, volume("d", "Delete"))),
    ("secret_reverts", "shop/login", (secret(password="old"), secret(password="new"))),
    ("stateful_image_reverts", "db:16 back to db:15", (workload("StatefulSet"), workload("StatefulSet", "db:16"))),
    ("image_reverts", "db:16 back to db:15", (workload("Deployment"), workload("Deployment", "db:16"))),
    ("definition_reverts", "loses v2 and 40 objects", (definition("v1"), definition("v1", "v2"))),
    ("definition_reverts", "disappears with 40 objects", ({}, definition("v1"))),
    ("address_changes", "leaves 192.0.2.7 orphaned", (balanced("Service", "ClusterIP"), balanced("Service"))),
    ("address_changes", "new address (was 192.0.2.7)", (balanced("Ingress"), {})),
    ("policy_changes", "guard returns (failure policy Fail)", (WEBHOOK, {})),
    ("policy_changes", "shop/deny disappears", ({}, obj("NetworkPolicy", "shop/deny"))),
    ("node_changes", "restart the kubelet on w7", ({}, obj("Node", "w7"))),
    ("node_changes", "delete w2", (obj("Node", "w2"), {})),
    ("pods_stop", "1 in shop", ({}, workload("Deployment"))),
    ("namespace_vanishes", "new", ({}, obj("Namespace", "new"))),
]
HARMLESS: dict[str, list[Pair]] = {
    "Retain was given up": [(volume("d", "Retain"), volume("d", "Delete"))],
    "a retained volume was deleted": [(volume("d", "Retain"), {})],
    "a pod's own volume went with it": [
        (volume("d", "Delete"), {}),
        (obj("PersistentVolumeClaim", "shop/ledger", {"ownerReferences": [{"kind": "Pod"}]}), {}),
    ],
    "a binding was renamed": [(ADMIN, {}), ({}, binding("renamed", "cluster-admin", "contractor"))],
    "a role was widened": [(role(("get", "pods"), ("get", "pods/log")), role(("*", "*")))],
    "an upgrade narrowed a role": [(role(("get", "pods"), name="system:node"), role(name="system:node"))],
    "a bootstrap token expired": [(secret(BOOTSTRAP, expiration="2026-11-20T09:00:00Z"), {})],
    "the deadline has passed": [(cron_job("19T02:00", startingDeadlineSeconds=600), cron_job("20T02:00"))],
    "a later run was missed": [(cron_job("18T02:00"), cron_job("19T02:00"))],
    "the CronJob was suspended": [(cron_job("19T02:00", suspend=True), cron_job("20T02:00"))],
    "the Job had finished": [(job("Failed"), {})],
    "the Job still runs": [(job(), job())],
    "a deletion has finished": [(obj("Namespace", "shop", PENDING), {})],
    "a Secret was labelled": [(secret(a="b"), secret(meta={"labels": {"a": "b"}}, a="b"))],
    "a namespace was deleted with its accounts": [
        (obj("Namespace", "shop"), {}),
        *((each, {}) for each in (ACCOUNT, TOKEN, binding("shop/x", "admin", "a"), obj("NetworkPolicy", "shop/deny"))),
    ],
}


@pytest.mark.parametrize(("code", "text", "pair"), FINDINGS, ids=[f"{code} {text}" for code, text, _ in FINDINGS])
def test_each_change_has_its_consequence(code: str, text: str, pair: Pair) -> None:
    (found,) = effects(pair)
    assert (found.code, text in found.subject) == (code, True), found
    assert bool(found.writes) == bool(RULES[code].prevention)
    assert found.to_do or RULES[code].level != "danger"
    is_read = reading_rank(change(*pair).key, existed=bool(pair[0]), exists=bool(pair[1])) is not None
    assert is_read or code == "deletion_resumes"


@pytest.mark.parametrize("case", HARMLESS)
def test_harmless_changes_have_none(case: str) -> None:
    assert effects(*HARMLESS[case]) == []


def test_what_went_with_an_application_or_belongs_to_kubernetes_is_not_deleted_again() -> None:
    uninstalled = (
        *(workload("Deployment", serviceAccountName="ci"), ACCOUNT, TOKEN, role(("get", "pods"))),
        *(binding("app", "deployer", "shop/ci"), binding("app-admin", "cluster-admin", "shop/ci")),
        binding("kubeadm:cluster-admins", "cluster-admin", "admins"),
        binding("cluster-admin", "cluster-admin", "masters", meta={"labels": {"kubernetes.io/bootstrapping": "yes"}}),
    )
    found = effects(*((each, {}) for each in uninstalled))
    assert Counter(each.code for each in found) == {"access_returns": 4, "access_regained": 1}
    assert not any(each.writes for each in found)


def agent(image: str, account: str = "agent") -> Object:
    return obj("Deployment", "shop/agent", spec={"template": pod_template(image, serviceAccountName=account)})


UPGRADE = agent("agent:1"), agent("agent:2")
RELEASE = {"annotations": {"meta.helm.sh/release-name": "monitoring"}}
STILL_WANTED: dict[str, tuple[Pair, ...]] = {
    "an upgrade narrowed a role": (UPGRADE, (role(("get", "pods"), name="agent"), role(name="agent"))),
    "an upgrade replaced a role": (
        UPGRADE,
        (role(("get", "pods"), name="v1"), {}),
        (binding("reader", "v1", "shop/agent"), binding("reader", "v2", "shop/agent")),
    ),
    "a workload moved to another account": ((agent("agent:1", "ci"), agent("agent:1")), (ACCOUNT, {})),
    "a release was uninstalled": (
        (obj("Deployment", "shop/web", RELEASE, spec={"template": pod_template()}), {}),
        (obj("ServiceAccount", "shop/hook", RELEASE), {}),
    ),
    "all bindings were deleted": ((binding("system:basic-user", "view", "anna"), {}), (ADMIN, {})),
    "a binding went with a namespace": ((obj("Namespace", "shop"), {}), (binding("b", "view", "shop/web", "anna"), {})),
    "a user was promoted": ((binding("ops", "edit", "anna"), binding("ops", "cluster-admin", "anna")),),
}


@pytest.mark.parametrize("case", STILL_WANTED)
def test_access_that_the_restored_cluster_may_need_is_not_removed(case: str) -> None:
    assert not any(each.writes for each in effects(*STILL_WANTED[case]))


def test_an_upgrade_hides_no_unrelated_revocation() -> None:
    found = effects(UPGRADE, (ADMIN, {}), (ACCOUNT, {}))
    assert [bool(each.writes) for each in found if each.code == "access_regained"] == [True, True]


def test_a_job_that_was_cleaned_up_hides_no_revocation() -> None:
    finished = job("Complete") | {"spec": {"template": pod_template(serviceAccountName="ci")}}
    assert [bool(each.writes) for each in effects((finished, {}), (ACCOUNT, {}))] == [True]


def test_a_malformed_object_is_counted_and_spares_the_others() -> None:
    objects = [change(cron_job("19T02:00"), cron_job("soon")), change(ADMIN, {})]
    found = effects_of(Changes(objects, Present(NOW, ""), NOW))
    assert (found.malformed, [each.code for each in found.effects]) == (1, ["access_regained"])


def test_names_stay_text_in_commands_and_paths() -> None:
    name = "a b';$(id)?\n"
    (found,) = effects((binding(name, "view", "x"), {}))
    assert shlex.split(found.to_do.partition(": ")[2]) == ["kubectl", "delete", f"clusterrolebinding/{name}"]
    assert found.writes[0].path.endswith("/a%20b%27%3B%24%28id%29%3F%0A")


def test_backup_alone_shows_what_will_run_or_has_expired() -> None:
    certificate = issue_ca().issue_client(days=1).certificate
    expiring = secret("Opaque", None, **{"tls.crt": certificate})
    objects = (job(), cron_job("19T02:00"), obj("Namespace", "old", PENDING), expiring)
    later = datetime.now(UTC) + timedelta(days=400)
    found = effects_in_backup((change(each, {}) for each in (*objects, job("Complete"))), later).effects
    assert [each.code for each in found] == ["deletion_pending", "job_unfinished", "cronjob_due", "certificate_expired"]
    assert effects_in_backup([change(cron_job("20T02:00"), {})], NOW).effects == []


def kubeadm_plan() -> RestorePlan:
    shape = shapes.Shape()
    return plan_restore(shapes.spec(shape), shapes.observed_cluster(shape), shapes.backup(shape), shapes.request())


def test_many_dangers_fit_into_steps_and_the_rest_is_counted() -> None:
    found = effects(*((binding(f"user-{number}", "view", f"u{number}"), {}) for number in range(MAX_PREVENTED + 8)))
    plan = with_undoes(kubeadm_plan(), Assessment("Compared.", found, is_compared=True), prevent=True)
    names = [step.name for step in plan.steps]
    steps = plan.steps[names.index("start-api") + 1 : names.index("start-controllers")]
    writes = [step.commands[0].values["writes"] for step in steps]
    assert len(steps) > 1
    assert max(map(len, writes)) <= 12_000
    assert sum(len(each.splitlines()) for each in writes) == MAX_PREVENTED
    assert plan.undoes
    assert plan.undoes.open_dangers == 8
    assert sum(len(text.splitlines()) for _, text in describe_undoes(plan.undoes)) <= 14


def test_a_failed_write_returns_its_danger_to_the_list() -> None:
    found = effects((cron_job("19T02:00"), cron_job("20T02:00")), (job(), job("Complete")))
    plan = with_undoes(kubeadm_plan(), Assessment("Compared.", found), prevent=True)
    assert plan.undoes
    repeated, suspended = to_do_list(plan.undoes, failed_paths(plan.step("suspend-jobs"), {"2": "403"}))
    assert "invoices repeats its run of 2026-11-20 02:00 UTC (preventing it failed with HTTP 403)" in repeated
    assert suspended.endswith("""kubectl patch job/migrate -n shop --type=merge -p '{"spec":{"suspend":false}}'""")


def test_plan_says_where_it_cannot_prevent() -> None:
    together = restore_plan(driver="k3s")
    plan = with_undoes(together, Assessment("Compared.", effects((ADMIN, {}))), prevent=True)
    assert plan.undoes
    assert (plan.steps, plan.undoes.open_dangers) == (together.steps, 1)
    assert "k3s starts the API servers and the controllers together" in dict(describe_undoes(plan.undoes))["prevents"]
