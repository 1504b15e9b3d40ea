"""What a disk that ignores fsync, or fails, does to a member's database and to the end of its log."""

import random

PAGE, SECTOR = 4096, 512
DATABASE_FAULTS = (
    "stale page",
    "torn page",
    "zeroed page",
    "zeroed page anywhere",
    "lost fsync",
    "lost fsyncs",
    "lost meta pages",
    "truncation",
)
LOG_FAULTS = ("zeroed end of the log", "torn end of the log", "truncated log")


def damage_database(fault: str, images: list[bytes], pick: random.Random) -> bytes:
    """Return the last of `images`, which are copies of the file after successive commits, with a fault."""
    data = bytearray(images[-1])
    old = (images[0] if fault == "lost fsyncs" else images[-2]).ljust(len(data), b"\0")
    used = range(2 * PAGE, len(data.rstrip(b"\0")), PAGE)
    written = [start for start in used if data[start : start + PAGE] != old[start : start + PAGE]]
    start = pick.choice(used if fault == "zeroed page anywhere" else written)
    if fault == "stale page":
        data[start : start + PAGE] = old[start : start + PAGE]
    elif fault == "torn page":
        torn = slice(start + SECTOR * pick.randrange(1, PAGE // SECTOR), start + PAGE)
        data[torn] = old[torn]
    elif fault.startswith("zeroed page"):
        data[start : start + PAGE] = bytes(PAGE)
    elif fault.startswith("lost fsync"):
        for start in pick.sample(written, (len(written) + 1) // 2):
            data[start : start + PAGE] = old[start : start + PAGE]
    elif fault == "lost meta pages":
        data[: 2 * PAGE] = bytes(2 * PAGE)
    else:
        del data[pick.choice(used[len(used) * 9 // 10 :]) :]
    return bytes(data)


def damage_log(fault: str, data: bytes, pick: random.Random) -> bytes:
    """Damage the last 64 kB of a log's last file."""
    start = (len(data.rstrip(b"\0")) // SECTOR - pick.randrange(128)) * SECTOR
    if fault == "truncated log":
        return data[:start]
    end = start + SECTOR if fault == "torn end of the log" else len(data)
    return data[:start] + bytes(end - start) + data[end:]
