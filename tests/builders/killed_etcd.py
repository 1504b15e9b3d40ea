"""Real etcd members under random requests, which are then killed. Their own recovery judges a salvage."""

import base64
import http.client
import json
import random
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from itertools import cycle
from pathlib import Path
from typing import Any

from builders.waiting import wait_for
from holdfast.adapters.drill_sandbox.child import kill_with_parent_argv

type Json = dict[str, Any]

LEASES = (1, 2, 3, 4, 1 << 62)  # older releases forget a negative id when they restart
_PORTS = cycle(random.SystemRandom().sample(range(12_000, 32_000), 2000))
_KEYS = [f"/{folder}/{number}" for folder in "ab" for number in range(12)]
_FIELDS = {"VERSION": "version", "CREATE": "create_revision", "MOD": "mod_revision", "LEASE": "lease"}


def encoded(text: str | bytes) -> str:
    return base64.b64encode(text.encode() if isinstance(text, str) else text).decode()


def _quiet_port() -> int:
    """Stay below the ports that Linux hands out, which any connection could take while a member is down."""
    while True:
        with socket.socket() as probe, suppress(OSError):  # it is in use
            probe.bind(("127.0.0.1", port := next(_PORTS)))
            return port


@dataclass
class Member:
    """`programs` is a folder with etcd, and with etcdutl or, for 3.4, etcdctl."""

    programs: Path
    data: Path
    port: int = field(default_factory=_quiet_port)
    peer: str = field(default_factory=lambda: f"http://127.0.0.1:{_quiet_port()}")
    process: subprocess.Popen[bytes] | None = None

    def start(self, peers: "list[Member]") -> None:
        url, cluster = f"http://127.0.0.1:{self.port}", ",".join(f"{each.data.name}={each.peer}" for each in peers)
        flags = [f"--name={self.data.name}", f"--data-dir={self.data}", f"--initial-cluster={cluster}"]
        flags += [f"--listen-client-urls={url}", f"--advertise-client-urls={url}", f"--listen-peer-urls={self.peer}"]
        flags += [f"--initial-advertise-peer-urls={self.peer}", "--heartbeat-interval=50", "--election-timeout=500"]
        with self.data.with_suffix(".log").open("ab") as log:
            command = kill_with_parent_argv(str(self.programs / "etcd"), *flags, "--snapshot-count=200")
            self.process = subprocess.Popen(command, stdout=log, stderr=log)

    @property
    def has_exited(self) -> bool:
        return self.process is not None and self.process.poll() is not None

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def call(self, method: str, body: Json | None = None, timeout_s: float = 10) -> Json:
        """Return etcd's answer, or {} if the request failed."""
        lines = self._lines(method, body or {}, timeout_s)
        return dict(json.loads(lines[0])) if lines else {}

    def _lines(self, method: str, body: Json, timeout_s: float) -> list[bytes]:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=timeout_s)
        with closing(connection), suppress(OSError, http.client.HTTPException):
            connection.request("POST", f"/v3/{method}", json.dumps(body))
            response = connection.getresponse()
            return response.read().splitlines() if response.status == http.HTTPStatus.OK else []
        return []

    def wait_until_serving(self) -> None:
        wait_for(lambda: self.call("kv/range", {"key": encoded("a")}, 2), f"etcd in {self.data}", 60)

    def save(self, path: Path) -> Path:
        parts = (json.loads(line)["result"]["blob"] for line in self._lines("maintenance/snapshot", {}, 60))
        path.write_bytes(b"".join(map(base64.b64decode, parts)))
        return path

    def keys(self, revision: int = 0) -> list[Json]:
        answer = self.call("kv/range", {"key": encoded("\0"), "range_end": encoded("\0"), "revision": revision}, 60)
        assert answer, f"etcd does not have revision {revision}"
        return list(answer.get("kvs", ()))

    def state(self) -> Json:
        """Return the revision, all keys with their values, revisions, versions and leases, and the leases' TTLs."""
        leases = (each["ID"] for each in self.call("lease/leases").get("leases", ()))
        return {
            "revision": int(self.call("kv/range", {"key": encoded("a")})["header"]["revision"]),
            "keys": self.keys(),
            "leases": {each: self.call("lease/timetolive", {"ID": each})["grantedTTL"] for each in leases},
        }


@contextmanager
def running(members: list[Member], peers: list[Member] | None = None) -> Iterator[list[Member]]:
    """Run the members until the block ends, and then cut their power at the same moment."""
    try:
        for member in members:
            member.start(peers or members)
        for member in members:
            member.wait_until_serving()
        yield members
    finally:
        for process in (each.process for each in members if each.process):
            process.send_signal(signal.SIGSTOP)
        for member in members:
            member.kill()


def restore_member(programs: Path, snapshot: Path, data: Path) -> Member:
    member = Member(programs, data)
    tool = programs / "etcdutl" if (programs / "etcdutl").exists() else programs / "etcdctl"
    flags = [f"--name={data.name}", f"--data-dir={data}", f"--initial-cluster={data.name}={member.peer}"]
    command = [str(tool), "snapshot", "restore", str(snapshot), *flags, f"--initial-advertise-peer-urls={member.peer}"]
    result = subprocess.run(command, capture_output=True, timeout=120, check=False)
    assert result.returncode == 0, result.stderr[-2000:]
    return member


def restored_state(programs: Path, snapshot: Path) -> Json:
    with running([restore_member(programs, snapshot, snapshot.with_suffix(""))]) as (member,):
        return member.state()


class Clients:
    """Sends random requests of every kind. `acknowledged` is the highest revision that an answer had."""

    def __init__(self, members: list[Member], seed: int, *, compacts: bool = True) -> None:
        self.members, self.acknowledged, self.answers = members, 0, 0
        self._random, self._compacts = random.Random(seed), compacts
        self.changes_only_keys = False
        self._lock, self._done = threading.Lock(), threading.Event()

    @contextmanager
    def in_background(self) -> Iterator[None]:
        threads = [threading.Thread(target=self._send_until_done) for _ in range(3)]
        for each in threads:
            each.start()
        try:
            yield
        finally:
            self._done.set()
            for each in threads:
                each.join()

    def _send_until_done(self) -> None:
        while not self._done.is_set():
            if not self.send():
                time.sleep(0.002)

    def wait_for_answers(self, count: int) -> None:
        target = self.answers + count
        wait_for(lambda: self.answers >= target, f"{count} answers")

    def send(self) -> bool:
        with self._lock:
            member, (method, body) = self._random.choice(self.members), self._request()
        answer = member.call(method, body, 2)
        with self._lock:
            self.answers += bool(answer)
            self.acknowledged = max(self.acknowledged, int(answer.get("header", {}).get("revision", 0)))
        return bool(answer)

    def _request(self) -> tuple[str, Json]:
        pick, keys = self._random, iter(self._random.sample(_KEYS, len(_KEYS)))
        alarm = {"memberID": pick.choice((1, 2)), "alarm": "NOSPACE"}
        choices = [
            (30, "kv/put", self._put(pick.choice(_KEYS))),
            (40, "kv/txn", self._transaction(keys, 0)),
            (4, "kv/deleterange", self._span(pick.choice(_KEYS))),
            (8, "lease/grant", {"ID": self._lease(), "TTL": pick.randint(600, 900)}),
            (3, "lease/revoke", {"ID": self._lease()}),
            (self._compacts, "kv/compaction", {"revision": self.acknowledged + pick.randint(-30, 1)}),
            (0.5, "maintenance/alarm", {"action": "ACTIVATE", **alarm}),
            (10, "maintenance/alarm", {"action": "DEACTIVATE", **alarm}),
        ]
        if self.changes_only_keys:
            choices = [each for each in choices if each[1].startswith("kv/") or each[2].get("action") == "DEACTIVATE"]
        return pick.choices(choices, [each[0] for each in choices])[0][1:]

    def _lease(self) -> int:
        return self._random.choice(LEASES)

    def _span(self, key: str) -> Json:
        end = self._random.choices(("", key + "~", "/a/5", "\0"), (30, 4, 2, 1))[0]
        return {"key": encoded(key), "range_end": encoded(end)}

    def _value(self) -> str:
        return encoded(self._random.choices((b"", b"same", self._random.randbytes(600)), (1, 1, 10))[0])

    def _put(self, key: str, *, may_keep: bool = True) -> Json:
        """etcd panics if a put keeps the value of a key that its transaction has just deleted."""
        pick = self._random.random
        value = {"ignore_value": True} if may_keep and pick() < 0.05 else {"value": self._value()}
        lease = (
            {"ignore_lease": True} if may_keep and pick() < 0.05 else {"lease": self._lease() if pick() < 0.3 else 0}
        )
        return {"key": encoded(key), **value, **lease}

    def _comparison(self) -> Json:
        pick = self._random
        target = pick.choice((*_FIELDS, "VALUE"))
        number = {"VERSION": pick.randint(0, 5), "LEASE": self._lease()}.get(target)
        operand = self.acknowledged - pick.randint(0, 40) if number is None else number
        compared = {"value": self._value()} if target == "VALUE" else {_FIELDS[target]: operand}
        result = pick.choice(("EQUAL", "GREATER", "LESS", "NOT_EQUAL"))
        return {**self._span(pick.choice(_KEYS)), "target": target, "result": result, **compared}

    def _transaction(self, keys: Iterator[str], depth: int) -> Json:
        def operation() -> Json:
            kind, key = (
                self._random.choices(("put", "delete", "range", "txn"), (6, 2, 1, depth < 2))[0],
                next(keys, "/c"),
            )
            if kind == "txn":
                return {"request_txn": self._transaction(keys, depth + 1)}
            if kind == "put":
                return {"request_put": self._put(key, may_keep=False)}
            return {"request_range" if kind == "range" else "request_delete_range": self._span(key)}

        count = self._random.randint
        return {
            "compare": [self._comparison() for _ in range(count(0, 2))],
            "success": [operation() for _ in range(count(0, 3))],
            "failure": [operation() for _ in range(count(0, 2))],
        }
