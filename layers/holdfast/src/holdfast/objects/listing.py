"""List and count the objects of a snapshot."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from holdfast.errors import DamagedError
from holdfast.formats.kubernetes.masking import masked_name
from holdfast.formats.kubernetes.stored import ListingEntry, StoredObject
from holdfast.objects.snapshot import Filter, Snapshot
from holdfast.objects.unmatched import UnmatchedLabels, unmatched_terms


@dataclass(frozen=True)
class UnreadableObject:
    key: str
    reason: str


@dataclass
class Undecrypted:
    """The number of values that were read but stayed encrypted, and the first error if there were keys to try."""

    count: int = 0
    error: str | None = None

    def add(self, *versions: StoredObject) -> None:
        """Count an object if any of its versions is encrypted."""
        self.count += any(each.encryption for each in versions)
        errors = (each.decryption_error.message for each in versions if each.decryption_error)
        self.error = self.error or next(errors, None)


@dataclass
class Listing:
    """The result of `list_objects`.

    `other_keys` are keys that do not hold objects. `hidden` counts the encrypted objects to which a label selector
    could not be applied. `missing_namespaces` were selected, but are not in the snapshot.
    """

    objects: list[ListingEntry] = field(default_factory=list)
    counts: Counter[str] = field(default_factory=Counter)
    unreadable: list[UnreadableObject] = field(default_factory=list)
    other_keys: list[str] = field(default_factory=list)
    hidden: int = 0
    undecrypted: Undecrypted = field(default_factory=Undecrypted)
    missing_namespaces: list[str] = field(default_factory=list)
    damaged_backups: list[str] = field(default_factory=list)
    unmatched: tuple[str, ...] = ()  # the other terms of the selection that match nothing


def unlisted_resources(wanted: Filter, *snapshots: Snapshot) -> list[UnreadableObject]:
    """Return the selected resources that one of the snapshots could not list."""
    gaps = {gap: reason for each in snapshots for gap, reason in each.gaps.items() if wanted.may_match_gap(gap)}
    return [UnreadableObject(gap, f"the backup could not list it ({gaps[gap]})") for gap in sorted(gaps)]


def list_objects(
    snapshot: Snapshot,
    wanted: Filter,
    *,
    count_only: bool = False,
    stored_objects: Iterable[StoredObject] | None = None,
) -> Listing:
    """List objects by namespace, kind and name. With `count_only`, memory does not grow with their number."""
    listing = Listing(unreadable=unlisted_resources(wanted, snapshot), damaged_backups=list(snapshot.damaged_backups))
    seen: set[str] = set()
    labels = UnmatchedLabels(wanted)
    for stored in snapshot.objects(wanted) if stored_objects is None else stored_objects:
        try:
            listed = describe(snapshot, stored)
        except DamagedError as error:
            listing.unreadable.append(UnreadableObject(stored.key, error.message))
            continue
        listing.undecrypted.add(stored)
        seen.add(listed.namespace if listed else "")
        labels.see(listed.labels if listed else {})
        if listed is None:
            listing.other_keys.append(stored.key)
        elif wanted.matches(listed):
            listing.counts[listed.kind] += 1
            if not count_only:
                name = masked_name(listed.kind, listed.name)
                listing.objects.append(listed if name == listed.name else replace(listed, name=name))
        elif wanted.is_hidden_by_encryption(listed):
            listing.hidden += 1
    listing.objects.sort(key=lambda listed: (listed.namespace, listed.kind, listed.name))
    listing.other_keys.sort()
    listing.missing_namespaces = snapshot.missing_namespaces([each for each in wanted.namespaces if each not in seen])
    listing.unmatched = unmatched_terms(wanted, snapshot.parsed_keys(), namespaces=False)
    if stored_objects is None:  # a page sees only some of the labels
        listing.unmatched += labels.terms
    return listing


def describe(snapshot: Snapshot, stored: StoredObject) -> ListingEntry | None:
    """Return `stored.listing_entry()`. For an encrypted custom resource, the kind is read from its CRD."""
    listed = stored.listing_entry()
    if listed and listed.encryption and "." in listed.kind:
        return replace(listed, kind=snapshot.custom_kinds.get(listed.kind, listed.kind))
    return listed
