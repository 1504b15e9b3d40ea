"""The set of visited keys loses no key when it grows."""

from holdfast.formats.snapshot.seen import SeenKeys


def test_every_key_is_new_exactly_once_as_the_set_grows() -> None:
    seen = SeenKeys()
    keys = [b"/registry/pods/%d" % number for number in range(150_000)]
    assert all(seen.add(key) for key in keys)
    assert not any(seen.add(key) for key in keys)
    assert seen.add(b"/registry/pods/one-more")
