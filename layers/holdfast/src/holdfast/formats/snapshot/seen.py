"""A compact set of visited keys, at about 16 bytes per key."""

from array import array

_INITIAL_SLOTS = 1 << 16


class SeenKeys:
    """An open-addressing set that stores only Python's seeded 64-bit hash of each key.

    Colliding keys would be treated as one. For 1.5 million keys the probability is 6 in 10^8, and collisions cannot be
    crafted because Python randomizes the hash seed per process (unless PYTHONHASHSEED is set). A `set` would need six
    times the memory. At a million keys, that is more than the rest of the parser uses.
    """

    def __init__(self) -> None:
        self._slots = array("Q", bytes(8 * _INITIAL_SLOTS))
        self._mask = _INITIAL_SLOTS - 1
        self._free = _INITIAL_SLOTS // 2

    def add(self, key: bytes) -> bool:
        """Add the key and return whether it is new."""
        digest = hash(key) & 0xFFFF_FFFF_FFFF_FFFF or 1
        slots, mask = self._slots, self._mask
        slot = digest & mask
        while stored := slots[slot]:
            if stored == digest:
                return False
            slot = slot + 1 & mask
        slots[slot] = digest
        self._free -= 1
        if not self._free:
            self._grow()
        return True

    def _grow(self) -> None:
        size = 2 * len(self._slots)
        mask, slots = size - 1, array("Q", bytes(8 * size))
        for digest in self._slots:
            if digest:
                slot = digest & mask
                while slots[slot]:
                    slot = slot + 1 & mask
                slots[slot] = digest
        self._free = size // 2 - len(self._slots) // 2
        self._slots, self._mask = slots, mask
