"""Kinds that the sample snapshots lack, as a real kube-apiserver stores and serves them."""

from pathlib import Path
from typing import Any

import yaml

from builders.control_plane import control_plane
from holdfast.backup.inspect import open_file
from holdfast.formats.kubernetes.stored import StoredObject
from holdfast.formats.snapshot.live import live_keys

FEATURES = """
    ClusterTrustBundle CoordinatedLeaderElection DRAConsumableCapacity DRADeviceTaints DRAPartitionableDevices
    MutatingAdmissionPolicy StorageVersionMigrator
"""
OBJECTS = """
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: gpus}
spec:
  driver: gpu.example.com
  pool: {name: rack-1, generation: 0, resourceSliceCount: 1}
  nodeName: n1
  sharedCounters: [{name: card, counters: {memory: {value: 80Gi}}}]
  devices:
  - name: gpu-0
    allowMultipleAllocations: true
    attributes: {index: {int: 0}, shared: {bool: false}, model: {string: ""}, driver: {version: 1.2.3}}
    capacity:
      memory: {value: 40Gi, requestPolicy: {default: 1Gi, validRange: {min: 1Gi, step: 1Gi}}}
    consumesCounters: [{counterSet: card, counters: {memory: {value: 40Gi}}}]
    taints: [{key: example.com/hot, effect: NoSchedule}]
---
apiVersion: resource.k8s.io/v1alpha3
kind: DeviceTaintRule
metadata: {name: repair}
spec:
  deviceSelector: {deviceClassName: gpu, driver: gpu.example.com, selectors: [{cel: {expression: "true"}}]}
  taint: {key: example.com/repair, value: fan, effect: NoExecute}
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicy
metadata: {name: label}
spec:
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  matchConditions: [{name: always, expression: "true"}]
  variables: [{name: team, expression: "'shop'"}]
  mutations:
  - {patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{}"}}
  - {patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'remove', path: '/spec/hostname'}]"}}
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicyBinding
metadata: {name: label}
spec: {policyName: label, matchResources: {namespaceSelector: {matchLabels: {team: shop}}}}
---
apiVersion: coordination.k8s.io/v1beta1
kind: LeaseCandidate
metadata: {name: scheduler-1, namespace: default}
spec:
  leaseName: scheduler
  binaryVersion: 1.34.0
  emulationVersion: 1.34.0
  strategy: OldestEmulationVersion
  renewTime: "2126-05-04T09:30:00.123456Z"  # the API server deletes an expired candidate
---
apiVersion: storagemigration.k8s.io/v1alpha1
kind: StorageVersionMigration
metadata: {name: secrets}
spec: {resource: {version: v1, resource: secrets}}
"""


def test_newer_kinds_are_shown_as_the_api_server_serves_them(tmp_path: Path) -> None:
    gates = ",".join(f"{each}=true" for each in FEATURES.split())
    with control_plane(tmp_path, "--runtime-config=api/all=true", f"--feature-gates={gates}") as plane:
        # The server's own certificate file ends with the certificate of its CA.
        ca = "-----BEGIN" + (tmp_path / "apiserver.crt").read_text().rpartition("-----BEGIN")[2]
        bundle = {"apiVersion": "certificates.k8s.io/v1beta1", "kind": "ClusterTrustBundle", "metadata": {"name": "ca"}}
        created: list[Any] = [*yaml.safe_load_all(OBJECTS), bundle | {"spec": {"trustBundle": ca}}]
        plane.create(*created)
        plane.snapshot()
        wanted = {(each["kind"], each["metadata"]["name"]) for each in created}
        with open_file(tmp_path / "snapshot.db") as snapshot:
            stored = [StoredObject(*each[:3]) for each in live_keys(snapshot.source)]
        for each in stored:
            listed = each.listing_entry()
            if listed and (listed.kind, listed.name) in wanted:
                namespace = f"/namespaces/{listed.namespace}" if listed.namespace else ""
                served = plane.get(f"/apis/{listed.api_version}{namespace}/{listed.resource}/{listed.name}")
                assert each.decoded() == (served, [])
                wanted.remove((listed.kind, listed.name))
    assert not wanted
