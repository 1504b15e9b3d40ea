"""What a distribution is given, and returns, to describe the machines in an imported snapshot."""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, NamedTuple, Protocol

from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding

if TYPE_CHECKING:  # every command loads this module, and few decode objects
    from holdfast.formats.kubernetes.stored import StoredObject

type Files = Mapping[str, bytes]  # by absolute path
type LooseFiles = Mapping[str, Callable[[], bytes] | None]  # by name; None if a file is too large


class Pair(NamedTuple):
    """Both are in PEM."""

    certificate: bytes
    key: bytes


@dataclass(frozen=True)
class Leaf:
    """A certificate. With `hosts` it is a server's, and the first of them is the machine's own address."""

    authority: str
    name: str
    group: str = ""
    hosts: tuple[str, ...] = ()
    is_client: bool = True


class Signer(Protocol):
    """A certificate authority with its key."""

    def has_issued(self, pair: Pair, leaf: Leaf) -> bool: ...

    def issue(self, leaf: Leaf, now: datetime) -> Pair: ...


class KeyMaker(Protocol):
    """Creates keys, which takes randomness that a distribution has no access to."""

    def signer(self, authority: Pair) -> Signer | None:
        """Return None if the key is not that of a certificate in the file."""

    def new_authority(self, name: str, now: datetime) -> Pair: ...

    def new_signing_key(self) -> bytes: ...

    def public_key_of(self, private: bytes) -> bytes | None:
        """Return None if the file has no private key."""


@dataclass(frozen=True)
class ImportedFiles:
    """A snapshot, and what came with it.

    Attributes:
        objects: Yields the snapshot's objects whose keys match, decrypted as far as possible.
        given: The companion's files, by their place on a node.
        loose: The user's other files.
        encryption_configs: The encryption configurations among both.
        new_keys: The cluster's keys are lost, and it is to get new ones.
        is_encrypted: There is an encryption configuration, and the snapshot has encrypted values.
    """

    objects: Callable[[re.Pattern[bytes]], Iterable["StoredObject"]]
    given: Files
    loose: LooseFiles
    encryption_configs: Files
    keys: KeyMaker
    now: datetime
    new_keys: bool = False
    is_encrypted: bool = False


@dataclass(frozen=True)
class MachineBundles:
    """`bundles` has a gzipped tar for each machine, if there are keys. `used` names the loose files in them."""

    surveys: tuple[NodeSurvey, ...] = ()
    bundles: Mapping[str, bytes] = field(default_factory=dict)
    used: tuple[str, ...] = ()
    findings: tuple[Finding, ...] = ()
