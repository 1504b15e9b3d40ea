"""Recognize the log lines with which etcd 3.4 to 3.6 refuses to start, and SQLite's errors for a damaged file."""

import re

# Sources: bbolt's errors and assertions; etcd's `storage/wal`, `etcdserver/bootstrap.go` and `storage/backend.go`.
_DAMAGE = re.compile(
    r"invalid database|checksum error|file size too small|freepages: |invalid page type|invalid freelist page"
    r"|page \d+ already freed|assertion failed|failed to recover v3 backend|failed to find database snapshot file"
    r"|snapshot file doesn't exist|database file .* (is )?missing|crc mismatch|wal: |failed to read WAL"
    r"|cannot use none as id"  # Raft's panic if the write-ahead log is empty, and so names no member
    r"|tocommit\(\d+\) is out of range|is out of range \[|failed to unmarshal|^panic: failed to open database$",
    re.IGNORECASE,
)
# Sources: Go's flag, net, os and crypto/tls packages; etcd's `etcdmain` and `embed`.
_SETTINGS = re.compile(
    r"flag provided but not defined|invalid (boolean )?value|failed to verify flags|--[a-z]+-[a-z]|tls: |x509: "
    r"|listen tcp|permission denied|\.(crt|key|pem)\b|couldn't find local name"
)
# SQLITE_CORRUPT, SQLITE_NOTADB, and the findings of PRAGMA quick_check.
_SQLITE_DAMAGE = re.compile(r"database disk image is malformed|file is not a database|^quick_check: ")
_ADDRESS = "cannot assign requested address"
_DISK = "no space left on device"


def shows_damaged_data(line: str) -> bool:
    return _DAMAGE.search(line) is not None and not shows_full_disk(line)


def shows_damaged_sqlite(error: str) -> bool:
    return _SQLITE_DAMAGE.search(error) is not None


def shows_wrong_settings(line: str) -> bool:
    """Return whether a fatal error is about flags, certificates, ports or permissions, which no other data cures."""
    return _SETTINGS.search(line) is not None and not shows_damaged_data(line)


def shows_other_data(line: str) -> bool:
    """Return whether the member's keys differ from its peers' at one revision. (Source: `etcdserver/corrupt.go`.)"""
    return "found data inconsistency with peers" in line


def shows_other_member(line: str) -> bool:
    """Return whether the member gets Raft messages for another id, or from its own.

    The first text is from `etcdserver/server.go`, and program_logs.py adds the second.
    """
    return "cannot process message to mismatch member" in line or "that peer has the id of this member" in line


def shows_other_cluster(line: str) -> bool:
    """Return whether the member and its peers reject each other's cluster id. (Source: `rafthttp`.)"""
    return "cluster ID mismatch" in line


def shows_rejected_user(error: str) -> bool:
    """Return whether etcd's authentication has rejected a client. (Source: `v3rpc/rpctypes/error.go`.)"""
    return re.search(r"etcdserver: (user name not found|user name is empty|permission denied)", error) is not None


def shows_slow_disk(line: str) -> bool:
    """etcd logs this if writing its log to the disk takes more than a second."""
    return "slow fdatasync" in line


def shows_lost_address(line: str) -> bool:
    return _ADDRESS in line


def shows_full_disk(line: str) -> bool:
    return _DISK in line
