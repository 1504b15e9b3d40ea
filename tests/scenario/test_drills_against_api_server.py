"""A drill passes exactly when a real kube-apiserver can list everything in the backup.

One API server per prefix is the judge. It has no watch cache, so it reads whatever a test writes to its etcd.
"""

import base64
import json
import random
import re
import ssl
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import cache, cached_property, partial
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any

import pytest
import yaml
from nacl.secret import SecretBox

from builders.control_plane import TOKEN, ControlPlane, control_plane
from builders.drill_scene import drill_scene, snapshot_of
from builders.real_etcd import DATA, real_snapshot, running_etcd
from holdfast.errors import none_on
from holdfast.fleet.drills.listing import check_lists
from holdfast.formats.kubernetes.encryption import parse_encryption_config
from holdfast.formats.kubernetes.well_formed import check_value
from holdfast.formats.snapshot.live import live_keys
from holdfast.formats.snapshot.source import BytesSource
from holdfast.models.drill import DrillRecord
from lab.release import TOOLS

type Values = Mapping[str, bytes]

OTHER_PREFIX = "/clusters/blue.example"
SECRET, CONFIG_MAP = "secrets/lighthouse/oil-store", "configmaps/harbour/charts"
DEPLOYMENT, TIDE = "deployments/harbour/pilot-desk", "quay.example.com/tides/spring"
TEMPLATE = "podtemplates/harbour/plain"
MEMORY = re.compile(rb"(memory\x12.\n.\d+M)i")
KEY, ODD_NAMES = bytes(range(32)), ("aescbckey-2021-12-10T22:54:38Z", "old key", "a:b", "schlüssel=1")


@cache
def config() -> bytes:
    """Return the snapshot's configuration, with oddly named keys and a resource that must be encrypted."""
    document = yaml.safe_load((DATA / "kubeadm-134-d.encryption.yaml").read_bytes())
    provider = {"secretbox": {"keys": [{"name": name, "secret": base64.b64encode(KEY).decode()} for name in ODD_NAMES]}}
    document["resources"][0]["providers"].append(provider)
    document["resources"].append({"resources": ["podtemplates"], "providers": [provider]})
    return json.dumps(document).encode()


def encrypt(value: bytes, name: str = ODD_NAMES[0], key: bytes = KEY) -> bytes:
    return f"k8s:enc:secretbox:v1:{name}:".encode() + SecretBox(key).encrypt(value)


@cache
def intact(prefix: str) -> Values:
    """Return a real cluster's values by their path below the prefix, without those that name other servers."""
    keyring, values = parse_encryption_config(config(), "test"), {}
    for each in live_keys(BytesSource(real_snapshot("134-d")[:-32])):
        if each.key.startswith(b"/") and not re.search(b"/apiservices/|webhookconf|/podtemplates/", each.key):
            # aesgcm binds a value to its etcd key, so it cannot move to another prefix.
            must_change = prefix != "/registry" and each.value.startswith(b"k8s:enc:aesgcm")
            value = encrypt(keyring.decrypt(each.key, each.value)) if must_change else each.value
            values[each.key.decode().removeprefix("/registry/")] = value
    return values


def flip(value: bytes, offset: int, bit: int = 0) -> bytes:
    return value[:offset] + bytes([value[offset] ^ 1 << bit]) + value[offset + 1 :]


def flip_ciphertext(values: Values) -> Values:
    path = "secrets/harbour/quay-tls"
    return {path: flip(values[path], 100)}


def stored_as(api_version: str, kind: str) -> bytes:
    return json.dumps({"apiVersion": api_version, "kind": kind, "metadata": {"name": "old"}}).encode()


# The changes to the backup, and whether it stays readable. The judge confirms that before the drill runs.
CASES: dict[str, tuple[bool, Callable[[Values], Values]]] = {
    "odd key names": (True, lambda v: {f"{SECRET}-{n}": encrypt(v[SECRET], name) for n, name in enumerate(ODD_NAMES)}),
    "flipped bit in text": (True, lambda v: {DEPLOYMENT: flip(v[DEPLOYMENT], v[DEPLOYMENT].rindex(b"busybox"), 7)}),
    "garbage that nothing reads": (True, lambda _: {"gone.example/things/a": b"\xff", "other/tool": b"\xff"}),
    "lost key": (False, lambda v: {SECRET: encrypt(v[SECRET], "lost")}),
    "lost key of a custom resource": (False, lambda v: {"quay.example.com/moorings/a/b": encrypt(v[TIDE], "lost")}),
    "wrong key": (False, lambda v: {SECRET: encrypt(v[SECRET], key=bytes(32))}),
    "key of another resource": (False, lambda v: {CONFIG_MAP: encrypt(v[CONFIG_MAP])}),
    "plaintext without identity": (False, lambda _: {TEMPLATE: b'{"apiVersion":"v1","kind":"PodTemplate"}'}),
    "flipped bit in ciphertext": (False, flip_ciphertext),
    "flipped bit in a quantity": (False, lambda v: {DEPLOYMENT: MEMORY.sub(rb"\1h", v[DEPLOYMENT])}),
    "flipped bit in the kind": (False, lambda v: {SECRET: flip(v[SECRET], v[SECRET].index(b"Secret") + 1)}),
    "garbage": (False, lambda _: {SECRET: bytes(range(138, 228))}),
    "encrypted garbage": (False, lambda _: {SECRET: encrypt(b"k8s\0\x0a\x7f")}),
    "truncated value": (False, lambda v: {DEPLOYMENT: v[DEPLOYMENT][:500]}),
    "truncated custom resource": (False, lambda v: {TIDE: v[TIDE][:-20]}),
    "unlisted version of a custom resource": (False, lambda _: {TIDE: stored_as("quay.example.com/v7", "Tide")}),
    "unknown version": (False, lambda _: {DEPLOYMENT: stored_as("apps/v9", "Deployment")}),
    "object of another kind": (False, lambda v: {SECRET: v[DEPLOYMENT]}),
}
BELOW_OTHER_PREFIX = ("odd key names", "wrong key", "garbage")


@dataclass
class Judge:
    plane: ControlPlane
    prefix: str
    connection: HTTPSConnection

    @cached_property
    def lists(self) -> list[str]:
        names = self.plane.kubectl("api-resources", "--verbs=list,watch", "--no-headers").splitlines()
        versions = [(columns[0], columns[-3]) for columns in map(str.split, names)]
        return [f"/{'api' if version == 'v1' else 'apis'}/{version}/{name}" for name, version in versions]

    def get(self, path: str, *, metadata_only: bool = False) -> tuple[int, dict[str, Any]]:
        """Implement `ApiServer`."""
        del metadata_only
        self.connection.request("GET", path, headers={"Authorization": f"Bearer {TOKEN}"})
        response = self.connection.getresponse()
        try:
            return response.status, json.loads(response.read().decode(errors="replace"))
        except ValueError:
            return 500, {}  # the server streams a list, and met the damage after it had sent the status

    def can_list_everything(self) -> bool:
        return all(self.get(path)[0] == 200 for path in self.lists)

    @contextmanager
    def holding(self, changes: Values) -> Iterator[None]:
        for path, value in changes.items():
            self.plane.etcd.put(f"{self.prefix}/{path}", value)
        try:
            yield
        finally:
            for path in changes:
                if value := intact(self.prefix).get(path, b""):
                    self.plane.etcd.put(f"{self.prefix}/{path}", value)
                else:
                    self.plane.etcd.etcdctl("del", f"{self.prefix}/{path}")


@pytest.fixture(scope="module")
def judges(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], Judge]]:
    @cache
    def judge_of(prefix: str) -> Judge:
        folder = tmp_path_factory.mktemp("judge")
        (folder / "keys.json").write_bytes(config())
        with running_etcd(folder / "etcd") as etcd:
            for path, value in intact(prefix).items():
                etcd.put(f"{prefix}/{path}", value)
        flags = (f"--etcd-prefix={prefix}", "--encryption-provider-config=keys.json", "--watch-cache=false")
        plane = stack.enter_context(control_plane(folder, *flags))
        tls = ssl.create_default_context(cafile=folder / "apiserver.crt")
        connection = HTTPSConnection(plane.server.removeprefix("https://"), timeout=120, context=tls)
        judge = Judge(plane, prefix, stack.enter_context(closing(connection)))
        plane.wait_until(lambda: "tides" in plane.run("kubectl", "api-resources").stdout, "the custom resources")
        return judge

    def reconnected(prefix: str) -> Judge:
        """The server closes a connection that has been idle for 90 s, as it may be while the other judge is in use."""
        judge_of(prefix).connection.close()
        return judge_of(prefix)

    with ExitStack() as stack:
        yield reconnected


def drill(work: Path, prefix: str, changes: Values, *, with_api_server: bool) -> DrillRecord:
    values = {f"{prefix}/{path}".encode(): value for path, value in {**intact(prefix), **changes}.items()}
    scene = drill_scene(work, snapshot_of(values))
    scene.add_bundle(config())
    own_release = TOOLS / "kubernetes/bin"  # a drill takes no API server of another release than its data's
    return scene.run(search_path=(*scene.runner.search_path, *[own_release] * with_api_server))


def variants() -> Iterator[Any]:
    for prefix in ("/registry", OTHER_PREFIX):
        for name in CASES:
            for with_api_server in (False, True):
                if prefix == OTHER_PREFIX:
                    is_quick = name in BELOW_OTHER_PREFIX and with_api_server
                else:
                    is_quick = not with_api_server or name == "garbage"
                yield pytest.param(prefix, name, with_api_server, marks=[] if is_quick else [pytest.mark.exhaustive])


@pytest.mark.parametrize(("prefix", "case", "with_api_server"), list(variants()))
def test_a_drill_passes_exactly_when_an_api_server_can_list_everything(
    judges: Callable[[str], Judge], tmp_path: Path, prefix: str, case: str, *, with_api_server: bool
) -> None:
    judge, (is_readable, change) = judges(prefix), CASES[case]
    changes = change(intact(prefix))
    with judge.holding(changes):
        assert judge.can_list_everything() == is_readable
        # A drill finds the damage before it starts its own API server, whose check must find it too.
        assert (check_lists(judge).status == "passed") == is_readable
    record = drill(tmp_path, prefix, changes, with_api_server=with_api_server)
    expected = ("passed", "served" if with_api_server else "restored") if is_readable else ("failed", "verified")
    assert (record.result, record.level) == expected, record.error
    if record.error:
        assert next(iter(changes)).rpartition("/")[2] in record.error.message


def test_listing_that_runs_out_of_time_is_skipped_not_passed(judges: Callable[[str], Judge]) -> None:
    assert check_lists(judges("/registry"), seconds_left=lambda: 1).status == "skipped"


@pytest.mark.parametrize("flips", [100, pytest.param(1500, marks=pytest.mark.exhaustive)])
@pytest.mark.parametrize(
    ("path", "url"),
    [(DEPLOYMENT, "/apis/apps/v1/namespaces/harbour/deployments"), ("minions/", "/api/v1/nodes")],
)
def test_a_random_flipped_bit_is_damage_whenever_the_api_server_cannot_read_it(
    judges: Callable[[str], Judge], path: str, url: str, flips: int
) -> None:
    judge, rng = judges("/registry"), random.Random(1)
    path, value = next(each for each in intact("/registry").items() if each[0].startswith(path))
    verdicts: Counter[tuple[bool, bool]] = Counter()
    for _ in range(flips):
        flipped = flip(value, rng.randrange(len(value)), rng.randrange(8))
        is_well_formed = none_on("object_damaged", partial(check_value, url.rpartition("/")[2], flipped)) is not None
        with judge.holding({path: flipped}):
            verdicts[judge.get(url)[0] == 200, is_well_formed] += 1
    assert verdicts[False, True] == 0 < verdicts[False, False]
    # The server lets a map entry run into the next field and serves the garbled result. A drill calls that damage.
    assert verdicts[True, False] < flips * 0.04
