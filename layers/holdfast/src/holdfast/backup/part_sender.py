"""Multipart upload of a stream with a fixed number of buffers: one part is filled while others are being sent."""

import hashlib
from concurrent.futures import Future, ThreadPoolExecutor
from queue import SimpleQueue

from holdfast.adapters.storage.base import Upload
from holdfast.backup.rules.parts import MAX_PARTS
from holdfast.errors import PermanentError

# Including the part being filled, three parts are in memory: 24 MiB for databases under 40 GB.
MAX_IN_FLIGHT = 2


class PartSender:
    """Uploads parts in a thread pool.

    Use it as a context manager. After exit no part is in flight, so the upload can be completed or aborted.
    """

    def __init__(self, upload: Upload, part_bytes: int) -> None:
        self.size = 0
        self._upload = upload
        self._part_bytes = part_bytes
        self._hash = hashlib.sha256()
        self._free: SimpleQueue[bytearray] = SimpleQueue()
        # Each buffer grows to `part_bytes` as it is first filled, so a small upload needs little memory.
        for _ in range(MAX_IN_FLIGHT):
            self._free.put(bytearray())
        self._part, self._filled = bytearray(), 0
        self._sent = 0
        self._futures: list[Future[None]] = []
        self._pool = ThreadPoolExecutor(MAX_IN_FLIGHT, thread_name_prefix="part")

    def __enter__(self) -> "PartSender":
        return self

    def __exit__(self, *_: object) -> None:
        self._pool.shutdown(wait=True, cancel_futures=True)
        self._futures.clear()  # their callbacks refer to this sender, so its buffers would wait for the collector

    @property
    def sha256(self) -> str:
        """The hash of all bytes added so far."""
        return self._hash.hexdigest()

    def add(self, data: bytes) -> None:
        """Add bytes, blocking while too many parts are in flight. Raises if an earlier part failed to upload."""
        self.size += len(data)
        self._hash.update(data)
        offset = 0
        while offset < len(data):
            count = min(len(data) - offset, self._part_bytes - self._filled)
            self._part[self._filled : self._filled + count] = data[offset : offset + count]
            offset, self._filled = offset + count, self._filled + count
            if self._filled == self._part_bytes:
                self._send(self._part)
                self._part, self._filled = self._free.get(), 0
                self._reap_finished()

    def finish(self) -> None:
        """Send the remaining bytes and wait until every part is uploaded."""
        if self._filled or self._sent == 0:
            self._send(self._part[: self._filled])
            self._filled = 0
        for future in self._futures:
            future.result()

    def _send(self, part: bytearray) -> None:
        if self._sent == MAX_PARTS:
            message = f"the snapshot needs more than {MAX_PARTS} parts of {self._part_bytes} bytes"
            hint = "Start a new backup: the database has more than doubled since this one was planned."
            raise PermanentError("snapshot_outgrew_parts", message, hint=hint)
        self._sent += 1
        future = self._pool.submit(self._upload.part, self._sent, part)
        future.add_done_callback(lambda _: self._free.put(part))
        self._futures.append(future)

    def _reap_finished(self) -> None:
        """Forget the finished parts. If one of them failed, raise its error now instead of at the end."""
        in_flight = []
        for future in self._futures:
            if future.done():
                future.result()
            else:
                in_flight.append(future)
        self._futures = in_flight
