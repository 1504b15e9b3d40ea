"""Read every value of a database as an API server would, one value at a time."""

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from holdfast.adapters.drill_sandbox.base import RestoredEtcd
from holdfast.common.text.figures import plural
from holdfast.common.text.name_lists import join_first
from holdfast.errors import DamagedError
from holdfast.fleet.drills.versions import StoredVersions
from holdfast.formats.kubernetes.encryption import EncryptionKey, Keyring
from holdfast.formats.kubernetes.etcd_key import ParsedKey, parse_etcd_key
from holdfast.formats.kubernetes.key_names import ENCRYPTED
from holdfast.formats.kubernetes.kinds import kind_of
from holdfast.formats.kubernetes.stored import encryption_of
from holdfast.formats.kubernetes.well_formed import check_value
from holdfast.models.drill import DrillCheck

KMS = "kms:"
_MAX_NAMED = 3
_MAX_LABELS = 100  # damaged values can have any number of different labels


@dataclass
class Problems:
    """A count of unreadable values, with the first few described."""

    count: int = 0
    examples: list[str] = field(default_factory=list)
    cause: str = ""  # the first that an example has; see DrillCheck

    def add(self, key: ParsedKey, problem: str, cause: str = "") -> None:
        self.count += 1
        # The name of an old OAuth token is the token itself.
        name = "NAME" if key.resource.endswith("tokens") else "/".join(filter(None, (key.namespace, key.name)))
        if len(self.examples) < _MAX_NAMED:
            self.examples.append(f"{kind_of(key.resource)} {name[:100]}: {problem}")
            self.cause = self.cause or cause

    def __str__(self) -> str:
        return f"{plural(self.count, 'unreadable value')}: {'; '.join(self.examples)}"


def _failed_check(found: str, cause: str) -> DrillCheck:
    return DrillCheck(name="values", status="failed", expected="well-formed objects", found=found, cause=cause)


class ValueScan:
    """The outcome of reading values. Keys are counted by their label, "provider:name".

    `keys_of` returns the keys for the values below a prefix, or None if they are unavailable. It is called for
    encrypted values only.
    """

    def __init__(self, etcd: RestoredEtcd, prefixes: Sequence[str], keys_of: Callable[[str], Keyring | None]) -> None:
        self._keys_of, self._versions = keys_of, StoredVersions(etcd, self._plaintext)
        self._prefixes = [(each, f"{each}/".encode()) for each in sorted(prefixes, key=len, reverse=True)]
        self.well_formed = self.outlined = self.unknown_version = self.foreign = 0
        self.malformed, self.undecryptable = Problems(), Problems()
        self.decrypted: Counter[str] = Counter()
        self.undecrypted: Counter[str] = Counter()
        # An object for each combination of prefix, resource, API group and key. Plaintext has no key.
        self.usage: dict[tuple[str, str, str, EncryptionKey | None], ParsedKey] = {}

    def read(self, values: Iterable[tuple[bytes, bytes]]) -> None:
        for key, value in values:
            prefix, parsed = self._parse(key)
            if parsed and self._versions.is_served(prefix, parsed.resource):
                self._read(prefix, key, parsed, value)
            else:
                self.foreign += 1

    def check(self, *, may_be_empty: bool = True) -> DrillCheck:
        """Return the check `values`, which also states what was not checked."""
        if self.malformed.count:
            return _failed_check(str(self.malformed), self.malformed.cause)
        if not (may_be_empty or self.usage or self.undecrypted or self.undecryptable.count):
            found = f"no Kubernetes object among {plural(self.foreign, 'key')}"
            return _failed_check(found, "no_objects")
        gaps = (
            (self.unknown_version, "in an API version that could not be checked"),
            (self.outlined, "of unknown kinds checked in outline only"),
            (self.undecrypted.total(), "not decrypted"),
            (self.foreign, "not read by the API server"),
        )
        found = ", ".join([f"{self.well_formed} well-formed", *(f"{count} {text}" for count, text in gaps if count)])
        return DrillCheck(name="values", status="passed", expected="well-formed objects", found=found)

    def _parse(self, key: bytes) -> tuple[str, ParsedKey | None]:
        for prefix, start in self._prefixes:
            if key.startswith(start):
                moved = b"/registry/" + key[len(start) :]
                # The API server lists everything below a resource's path, however deep.
                return prefix, parse_etcd_key(moved) or parse_etcd_key(b"/".join(moved.split(b"/")[:5]))
        return "", None if self._prefixes else parse_etcd_key(key)

    def _plaintext(self, prefix: str, key: bytes, value: bytes) -> bytes:
        keyring = self._keys_of(prefix) if value.startswith(ENCRYPTED) else None
        return keyring.decrypt(key, value) if keyring else value

    def _read(self, prefix: str, key: bytes, parsed: ParsedKey, value: bytes) -> None:
        used: EncryptionKey | None = None
        if value.startswith(ENCRYPTED):
            if not (decrypted := self._decrypt(prefix, key, parsed, value)):
                return
            used, value = decrypted
        try:
            checked = check_value(parsed.resource, value)
        except DamagedError as error:
            if "." in parsed.resource or kind_of(parsed.resource) != parsed.resource or value.startswith(b"k8s\0"):
                self.malformed.add(parsed, error.message)
            else:
                self.foreign += 1  # another program's key below the same prefix
            return
        is_readable = self._versions.is_readable(prefix, parsed.resource, checked.group, checked.version)
        if is_readable is False:
            problem = f"it is stored as version {checked.version[:63]}, which the cluster lacks"
            self.malformed.add(parsed, problem, "unknown_version")
        elif not checked.is_complete:
            self.outlined += 1
        elif is_readable:
            self.well_formed += 1
        else:
            self.unknown_version += 1
        self.usage.setdefault((prefix, parsed.resource, checked.group, used), parsed)

    def _decrypt(self, prefix: str, key: bytes, parsed: ParsedKey, value: bytes) -> tuple[EncryptionKey, bytes] | None:
        label, keyring = encryption_of(value) or "", self._keys_of(prefix)
        if keyring is None or label.startswith(KMS):
            is_listed = label in self.undecrypted or len(self.undecrypted) < _MAX_LABELS
            self.undecrypted[label if is_listed else "other keys"] += 1
            return None
        candidates = [each for each in keyring.keys if value.startswith(each.prefix)]
        for candidate in candidates:
            if plaintext := candidate.decrypt(key, value):
                self.decrypted[candidate.label] += 1
                return candidate, plaintext
        problem = "does not decrypt it" if candidates else "is not in the backup"
        self.undecryptable.add(parsed, f"the key {label} {problem}")
        return None


def describe_labels(counts: Counter[str]) -> str:
    return join_first([f"{count} with {label}" for label, count in sorted(counts.items())], 10)
