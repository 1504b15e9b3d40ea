"""The contract of an OpenShift API server, as one test suite.

It runs against the double, and against a real kube-apiserver with OpenShift's kinds as CustomResourceDefinitions
(tests/cluster). The module that uses the suite provides the `server` fixture.
"""

import base64
import json
import uuid
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import NameOID

from builders.openshift_api import OpenShiftApi
from doubles.oc.client import Object
from doubles.oc.failures import ApiStatusError
from holdfast_emulator.machines.apiserver.kinds import Kind, kind_by_name

NAMESPACE = "default"


def kind(name: str) -> Kind:
    found = kind_by_name(name)
    assert found is not None
    return found


ETCD, MACHINE, SECRET, OPERATOR, CSR = (kind(each) for each in ("etcd", "machine", "secret", "co", "csr"))
SIGNER = "holdfast.test/nobody"


def unique_name() -> str:
    return f"contract-{uuid.uuid4().hex[:10]}"


def etcd(name: str, **fields: Any) -> Object:
    return {"apiVersion": ETCD.api_version, "kind": "Etcd", "metadata": {"name": name}, **fields}


def machine(name: str, **metadata: Any) -> Object:
    object_meta = {"name": name, "namespace": NAMESPACE, **metadata}
    return {"apiVersion": MACHINE.api_version, "kind": "Machine", "metadata": object_meta, "spec": {"providerSpec": {}}}


def signing_request(name: str) -> Object:
    """Return a request for a signer that does not exist, so that nothing signs it."""
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "nobody")])
    pem = x509.CertificateSigningRequestBuilder().subject_name(subject).sign(key, SHA256()).public_bytes(Encoding.PEM)
    spec: Object = {"request": base64.b64encode(pem).decode(), "signerName": SIGNER, "usages": ["client auth"]}
    return {"apiVersion": CSR.api_version, "kind": CSR.name, "metadata": {"name": name}, "spec": spec}


def expect_refusal(server: OpenShiftApi, call: Any) -> ApiStatusError:
    with pytest.raises(ApiStatusError) as caught:
        call(server.api)
    return caught.value


class ApiContract:
    def test_create_sets_server_managed_fields_and_drops_the_status(self, server: OpenShiftApi) -> None:
        name = unique_name()
        created = server.api.create(ETCD, "", etcd(name, spec={"a": 1}, status={"x": 1}))
        metadata = created["metadata"]
        assert {"uid", "creationTimestamp", "resourceVersion"} <= metadata.keys()
        assert metadata["generation"] == 1
        assert "status" not in created
        read = server.api.get(ETCD, "", name)
        assert (read["spec"], read["metadata"]["resourceVersion"]) == ({"a": 1}, metadata["resourceVersion"])

    def test_creating_an_existing_object_fails(self, server: OpenShiftApi) -> None:
        name = unique_name()
        server.api.create(ETCD, "", etcd(name))
        error = expect_refusal(server, lambda api: api.create(ETCD, "", etcd(name)))
        assert (error.status, error.reason) == (409, "AlreadyExists")
        assert error.message == f'etcds.operator.openshift.io "{name}" already exists'

    def test_missing_object_is_not_found_by_any_verb(self, server: OpenShiftApi) -> None:
        for call in (
            lambda api: api.get(ETCD, "", "nobody"),
            lambda api: api.patch(ETCD, "", "nobody", {"spec": {}}),
            lambda api: api.delete(ETCD, "", "nobody"),
            lambda api: api.replace(
                ETCD, "", etcd("nobody") | {"metadata": {"name": "nobody", "resourceVersion": "1"}}
            ),
        ):
            error = expect_refusal(server, call)
            assert (error.status, error.reason) == (404, "NotFound")
            assert error.message == 'etcds.operator.openshift.io "nobody" not found'
        assert (
            expect_refusal(server, lambda api: api.get(SECRET, NAMESPACE, "nobody")).message
            == 'secrets "nobody" not found'
        )

    def test_unknown_kind_is_not_found(self, server: OpenShiftApi) -> None:
        error = expect_refusal(server, lambda api: api.items(Kind("Wrong", "wrongs", "operator.openshift.io")))
        assert (error.status, error.reason) == (404, "NotFound")
        assert error.message == "the server could not find the requested resource"

    def test_merge_patch_removes_null_fields_and_replaces_lists(self, server: OpenShiftApi) -> None:
        name = unique_name()
        server.api.create(ETCD, "", etcd(name, spec={"kept": {"x": 1}, "gone": 2, "list": [1, 2]}))
        patch = {"spec": {"gone": None, "list": [3], "kept": {"y": 2}, "new": {"z": None, "w": 1}}}
        after = server.api.patch(ETCD, "", name, patch)
        assert after["spec"] == {"kept": {"x": 1, "y": 2}, "list": [3], "new": {"w": 1}}

    def test_generation_counts_only_spec_changes(self, server: OpenShiftApi) -> None:
        name = unique_name()
        server.api.create(ETCD, "", etcd(name, spec={"a": 1}))
        changes: list[tuple[Object, int]] = [
            ({"spec": {"a": 2}}, 2),
            ({"metadata": {"labels": {"a": "b"}}}, 2),
            ({"spec": {"b": 1}}, 3),
        ]
        for patch, generation in changes:
            assert server.api.patch(ETCD, "", name, patch)["metadata"]["generation"] == generation
        assert server.api.patch(ETCD, "", name, {"status": {"x": 1}}, "status")["metadata"]["generation"] == 3

    def test_no_op_patch_keeps_the_resource_version(self, server: OpenShiftApi) -> None:
        name = unique_name()
        before = server.api.create(ETCD, "", etcd(name, spec={"a": 1}))
        after = server.api.patch(ETCD, "", name, {"spec": {"a": 1, "b": None}})
        assert after["metadata"]["resourceVersion"] == before["metadata"]["resourceVersion"]

    def test_status_is_writable_only_through_its_subresource(self, server: OpenShiftApi) -> None:
        name = unique_name()
        server.api.create(ETCD, "", etcd(name, spec={"a": 1}))
        server.api.patch(ETCD, "", name, {"status": {"x": 1}, "spec": {"a": 2}}, "status")
        server.api.patch(ETCD, "", name, {"status": {"x": 2}, "spec": {"b": 3}})
        read = server.api.get(ETCD, "", name)
        assert (read["spec"], read["status"]) == ({"a": 1, "b": 3}, {"x": 1})
        read["status"]["x"] = 9
        assert server.api.replace(ETCD, "", read)["status"] == {"x": 1}
        read = server.api.get(ETCD, "", name)
        assert server.api.replace(ETCD, "", read | {"status": {"y": 1}}, "status")["status"] == {"y": 1}

    def test_update_of_a_stale_version_is_a_conflict(self, server: OpenShiftApi) -> None:
        name = unique_name()
        old = server.api.create(ETCD, "", etcd(name, spec={"a": 1}))
        server.api.patch(ETCD, "", name, {"spec": {"a": 2}})
        versioned = {"metadata": {"resourceVersion": old["metadata"]["resourceVersion"]}, "spec": {"a": 3}}
        for call in (
            lambda api: api.replace(ETCD, "", old | {"spec": {"a": 3}}),
            lambda api: api.patch(ETCD, "", name, versioned),
        ):
            error = expect_refusal(server, call)
            assert (error.status, error.reason) == (409, "Conflict")
            assert f'Operation cannot be fulfilled on etcds.operator.openshift.io "{name}"' in error.message
            assert "the object has been modified; please apply your changes to the latest version" in error.message
        assert server.api.get(ETCD, "", name)["spec"] == {"a": 2}

    def test_replace_requires_a_resource_version(self, server: OpenShiftApi) -> None:
        name = unique_name()
        server.api.create(ETCD, "", etcd(name))
        error = expect_refusal(server, lambda api: api.replace(ETCD, "", etcd(name, spec={"a": 1})))
        assert (error.status, error.reason) == (422, "Invalid")
        assert "metadata.resourceVersion: Invalid value: 0x0: must be specified for an update" in error.message

    def test_lists_are_filtered_by_label_and_name(self, server: OpenShiftApi) -> None:
        mark = unique_name()
        for number, labels in enumerate([{"a": "1"}, {"a": "2", "b": ""}, {}]):
            server.api.create(MACHINE, NAMESPACE, machine(f"{mark}-{number}", labels={"mark": mark, **labels}))
        for selector, expected in {
            "a": [0, 1],
            "!a": [2],
            "a=1": [0],
            "a==2,b": [1],
            "a!=1": [1, 2],
            "a in (1,2),b": [1],
            "a notin (1)": [1, 2],
        }.items():
            machines = server.api.items(MACHINE, NAMESPACE, labels=f"mark={mark},{selector}")
            names = [each["metadata"]["name"] for each in machines]
            assert names == [f"{mark}-{number}" for number in expected], selector
        machines = server.api.items(MACHINE, "", fields=f"metadata.name={mark}-1")
        assert [each["metadata"]["name"] for each in machines] == [f"{mark}-1"]
        assert expect_refusal(server, lambda api: api.items(MACHINE, NAMESPACE, labels="a b")).status == 400

    def test_deleted_object_stays_until_its_finalizer_is_removed(self, server: OpenShiftApi) -> None:
        name = unique_name()
        server.api.create(MACHINE, NAMESPACE, machine(name, finalizers=["machine.machine.openshift.io"]))
        server.api.delete(MACHINE, NAMESPACE, name)
        terminating = server.api.get(MACHINE, NAMESPACE, name)
        assert terminating["metadata"]["deletionTimestamp"]
        server.api.delete(MACHINE, NAMESPACE, name)
        again = server.api.get(MACHINE, NAMESPACE, name)
        assert again["metadata"]["deletionTimestamp"] == terminating["metadata"]["deletionTimestamp"]
        server.api.patch(MACHINE, NAMESPACE, name, {"metadata": {"finalizers": None}})
        assert expect_refusal(server, lambda api: api.get(MACHINE, NAMESPACE, name)).reason == "NotFound"

    def test_watch_reports_events_after_a_version(self, server: OpenShiftApi) -> None:
        name = unique_name()
        before = server.api.create(MACHINE, NAMESPACE, machine(name, labels={"x": "1"}))
        server.api.patch(MACHINE, NAMESPACE, name, {"metadata": {"labels": {"x": "2"}}})
        server.api.delete(MACHINE, NAMESPACE, name)
        since = before["metadata"]["resourceVersion"]
        events = [
            (event["type"], event["object"]["metadata"]["labels"]["x"])
            for event in server.api.watch(MACHINE, NAMESPACE, since=since, timeout_s=1)
            if event["object"]["metadata"]["name"] == name
        ]
        assert events == [("MODIFIED", "2"), ("DELETED", "2")]

    def test_generate_name_appends_a_suffix(self, server: OpenShiftApi) -> None:
        value = {"metadata": {"generateName": "contract-"}, "stringData": {}, "type": "Opaque"}
        created = server.api.create(SECRET, NAMESPACE, {"apiVersion": "v1", "kind": "Secret", **value})
        assert len(created["metadata"]["name"]) == len("contract-") + 5

    def test_forbidden_error_names_the_denied_action(self, server: OpenShiftApi) -> None:
        error = expect_refusal(
            OpenShiftApi(server.unprivileged_kubeconfig, server.unprivileged_kubeconfig),
            lambda api: api.get(ETCD, "", "cluster"),
        )
        assert (error.status, error.reason) == (403, "Forbidden")
        assert 'cannot get resource "etcds" in API group "operator.openshift.io" at the cluster scope' in error.message
        error = expect_refusal(
            OpenShiftApi(server.unprivileged_kubeconfig, server.unprivileged_kubeconfig),
            lambda api: api.items(SECRET, NAMESPACE),
        )
        assert 'cannot list resource "secrets" in API group "" in the namespace "default"' in error.message

    def test_an_object_of_another_kind_is_refused(self, server: OpenShiftApi) -> None:
        for wrong in ({"apiVersion": "wrong/v1"}, {"kind": "Machine"}, {"kind": ""}):
            value = etcd(unique_name()) | wrong
            assert expect_refusal(server, lambda api, value=value: api.create(ETCD, "", value)).status in (400, 422), (
                wrong
            )

    def test_csr_requester_is_set_by_the_server(self, server: OpenShiftApi) -> None:
        requester, groups = "system:serviceaccount:openshift-machine-config-operator:node-bootstrapper", ("a", "b")
        value = signing_request(unique_name())
        value["spec"] |= {"username": "somebody", "groups": ["system:masters"]}
        value["status"] = {"conditions": [{"type": "Approved", "status": "True"}]}
        created = server.api.impersonate(requester, *groups, "system:masters").create(CSR, "", value)
        assert created["spec"]["username"] == requester
        assert set(created["spec"]["groups"]) == {*groups, "system:masters", "system:authenticated"}
        assert not created["status"]
        created["spec"]["username"], created["status"] = "somebody", value["status"]
        after = server.api.replace(CSR, "", created)
        assert (after["spec"]["username"], after["status"]) == (requester, {})

    def test_csr_without_a_required_field_is_invalid(self, server: OpenShiftApi) -> None:
        for field in ("request", "signerName", "usages"):
            value = signing_request(unique_name())
            del value["spec"][field]
            assert expect_refusal(server, lambda api, value=value: api.create(CSR, "", value)).reason == "Invalid", (
                field
            )

    def test_approval_needs_its_subresource_and_cannot_be_revoked(self, server: OpenShiftApi) -> None:
        name = unique_name()
        created = server.api.create(CSR, "", signing_request(name))
        approved = {"conditions": [{"type": "Approved", "status": "True", "reason": "R", "message": "m"}]}
        error = expect_refusal(server, lambda api: api.replace(CSR, "", created | {"status": approved}, "status"))
        assert (error.status, error.reason) == (422, "Invalid")
        assert 'Forbidden: updates may not add a condition of type "Approved"' in error.message
        created = server.api.replace(CSR, "", created | {"status": approved}, "approval")
        (condition,) = created["status"]["conditions"]
        assert (condition["type"], condition["reason"]) == ("Approved", "R")
        assert condition["lastUpdateTime"]
        for conditions in ([], [condition, {"type": "Denied", "status": "True"}]):
            value = created | {"status": {"conditions": conditions}}
            error = expect_refusal(server, lambda api, value=value: api.replace(CSR, "", value, "approval"))
            assert (error.status, error.reason) == (422, "Invalid")


class ClientContract:
    """The contract of `oc`, as the scripts call it."""

    def test_oc_approves_requests(self, server: OpenShiftApi) -> None:
        names = [unique_name() for _ in range(2)]
        for name in names:
            server.api.create(CSR, "", signing_request(name))
        result = server.oc("adm", "certificate", "approve", *names)
        resource = "certificatesigningrequest.certificates.k8s.io"
        assert (result.stdout, result.code) == ("".join(f"{resource}/{name} approved\n" for name in names), 0), (
            result.stderr
        )
        before = server.api.get(CSR, "", names[0])
        (condition,) = before["status"]["conditions"]
        assert (condition["type"], condition["status"], condition["reason"]) == ("Approved", "True", "KubectlApprove")
        assert server.oc("adm", "certificate", "approve", names[0]).code == 0
        assert server.api.get(CSR, "", names[0]) == before
        result = server.oc("adm", "certificate", "approve", "nobody")
        missing = 'Error from server (NotFound): certificatesigningrequests.certificates.k8s.io "nobody" not found\n'
        assert (result.stderr, result.code) == (missing, 1)

    def test_oc_gets_patches_and_prints(self, server: OpenShiftApi) -> None:
        name = unique_name()
        server.api.create(ETCD, "", etcd(name, spec={"a": 1}))
        patch = '{"spec": {"forceRedeploymentReason": "recovery-1"}}'
        result = server.oc("patch", "etcd", name, f"-p={patch}", "--type=merge")
        assert (result.stdout, result.stderr, result.code) == (f"etcd.operator.openshift.io/{name} patched\n", "", 0)
        result = server.oc("patch", f"etcd/{name}", "--type=merge", "-p", patch)
        assert result.stdout == f"etcd.operator.openshift.io/{name} patched (no change)\n"
        query = ("get", "etcd", name, "-o", "jsonpath={.spec.forceRedeploymentReason}")
        assert server.oc(*query).stdout == "recovery-1"
        assert server.oc("get", "etcd", name, "-o", "name").stdout == f"etcd.operator.openshift.io/{name}\n"
        assert json.loads(server.oc("get", "etcd", name, "-ojson").stdout)["spec"]["a"] == 1
        assert name in server.oc("get", "etcds.operator.openshift.io").stdout

    def test_oc_reports_missing_objects_and_kinds(self, server: OpenShiftApi) -> None:
        result = server.oc("get", "etcd", "nobody")
        assert (result.stdout, result.code) == ("", 1)
        assert result.stderr == 'Error from server (NotFound): etcds.operator.openshift.io "nobody" not found\n'
        assert server.oc("get", "etcd", "nobody", "--ignore-not-found").code == 0
        result = server.oc("get", "nothing")
        assert (result.stderr, result.code) == ('error: the server doesn\'t have a resource type "nothing"\n', 1)

    def test_oc_apply_updates_changed_fields_and_removes_omitted_ones(self, server: OpenShiftApi) -> None:
        name = unique_name()
        first, second = machine(name), machine(name, labels={"a": "b"})
        first["spec"]["gone"] = 1
        resource = f"machine.machine.openshift.io/{name}"
        for value, expected in ((first, "created"), (first, "unchanged"), (second, "configured")):
            result = server.oc("apply", "-f", "-", stdin=json.dumps(value))
            assert (result.stdout, result.code) == (f"{resource} {expected}\n", 0), result.stderr
        applied = server.api.get(MACHINE, NAMESPACE, name)
        assert (applied["spec"], applied["metadata"]["labels"]) == ({"providerSpec": {}}, {"a": "b"})

    def test_oc_delete_waits_for_finalizers_by_default(self, server: OpenShiftApi) -> None:
        names = [unique_name() for _ in range(2)]
        for name in names:
            secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "type": "Opaque"}
            server.api.create(SECRET, NAMESPACE, secret)
        result = server.oc("delete", "secret", *names, "-n", NAMESPACE)
        assert (result.stdout, result.code) == ("".join(f'secret "{name}" deleted\n' for name in names), 0)
        name = unique_name()
        server.api.create(MACHINE, NAMESPACE, machine(name, finalizers=["machine.machine.openshift.io"]))
        assert server.oc("delete", MACHINE.resource, name, "-n", NAMESPACE, "--wait=false").code == 0
        result = server.oc("delete", MACHINE.resource, name, "-n", NAMESPACE, "--timeout=1s")
        assert (result.code, "timed out waiting for the condition" in result.stderr) == (1, True)
        server.api.patch(MACHINE, NAMESPACE, name, {"metadata": {"finalizers": []}})
        assert server.oc("delete", MACHINE.resource, name, "--ignore-not-found").code == 0
