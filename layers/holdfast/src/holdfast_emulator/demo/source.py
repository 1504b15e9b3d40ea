"""Start the demo's cluster in the background. If this machine cannot run nodes, start bare etcd members instead."""

import threading
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from pathlib import Path
from types import TracebackType
from typing import Self

from holdfast.runtime.workstation.signals import signals_ignored
from holdfast_emulator.demo.scene import MEMBERS, Scene
from holdfast_emulator.etcd_cluster import LocalEtcd

# The timeout is long because nodes cannot be stopped until their boot has succeeded or failed.
STOP_TIMEOUT_S = 90.0

type Source = Scene | LocalEtcd


class SourceCluster:
    """Runs the cluster in a dedicated thread, because its processes die with the thread that started them."""

    def __init__(self, folder: Path, snapshot: Path, scene: type[Scene] | None) -> None:
        self._folder = folder
        self._snapshot = snapshot
        self._scene = scene
        self._ready: Future[Source] = Future()
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, name="demo-source", daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        with signals_ignored():
            self._stop.set()
            self._thread.join(STOP_TIMEOUT_S)

    def wait(self) -> Source:
        """Return the cluster once it is healthy, or raise its startup error."""
        return self._ready.result()

    def _run(self) -> None:
        try:
            with self._cluster() as cluster:
                self._ready.set_result(cluster)
                self._stop.wait()
        except BaseException as error:
            if self._ready.done():
                raise
            self._ready.set_exception(error)

    @contextmanager
    def _cluster(self) -> Iterator[Source]:
        if self._scene:
            self._folder.mkdir(parents=True)
            with self._scene.start(self._folder, self._snapshot.read_bytes()) as nodes:
                yield nodes
        else:
            with LocalEtcd.start(self._folder, members=MEMBERS, snapshot=self._snapshot) as members:
                yield members
