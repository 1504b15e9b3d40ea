"""A checksum that is computed back to front equals the usual one."""

import google_crc32c
from hypothesis import given
from hypothesis import strategies as st

from holdfast.formats.snapshot.crc import BackwardCrc32c


@given(st.lists(st.binary(max_size=200)))
def test_prepended_pieces_give_the_checksum_of_their_concatenation(pieces: list[bytes]) -> None:
    crc = BackwardCrc32c()
    for piece in reversed(pieces):
        crc.prepend(piece)
    assert crc.finish() == google_crc32c.value(b"".join(pieces))


def test_checksum_is_correct_across_several_batches() -> None:
    pieces = [bytes([number]) * (300_000 + number) for number in range(12)]
    crc = BackwardCrc32c()
    for piece in reversed(pieces):
        crc.prepend(piece)
    assert crc.finish() == google_crc32c.value(b"".join(pieces))


@given(st.binary(max_size=50), st.binary(max_size=50))
def test_finish_can_be_called_again_after_more_pieces(front: bytes, back: bytes) -> None:
    crc = BackwardCrc32c()
    crc.prepend(back)
    assert crc.finish() == google_crc32c.value(back)
    crc.prepend(front)
    assert crc.finish() == google_crc32c.value(front + back)
