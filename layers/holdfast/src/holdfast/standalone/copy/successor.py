"""Find out whether another folder has taken this one's copy over, before this one changes a cluster."""

from functools import partial
from typing import TYPE_CHECKING

from holdfast.errors import HoldfastError, RefusedError, none_on
from holdfast.standalone.copy.destinations import OWNERS, open_destination, require_response
from holdfast.standalone.copy.health import known_replacement
from holdfast.standalone.copy.ledger import Ledger, stored_state
from holdfast.standalone.copy.owners import Ownership
from holdfast.standalone.copy.recovered import is_recovered
from holdfast.standalone.copy.settings import read_keys, read_settings

if TYPE_CHECKING:
    from holdfast.standalone.folder import DataFolder


def find_replacement(folder: "DataFolder") -> RefusedError | None:
    """Return the refusal of a replaced folder. An unreachable copy blocks nothing, and is tried only once."""
    settings = none_on("file_failed", lambda: read_settings(folder.root))
    if settings is None or is_recovered(folder) or stored_state(folder.database) is None:
        return None
    if (known := known_replacement(folder, settings.address)) or folder.is_copy_unreachable:
        return known
    try:
        destination = open_destination(settings.address, partial(read_keys, folder.root))
        require_response(destination, settings.address)
        ledger = Ledger(folder.database, folder.services.clock())  # which is only read
        ownership = Ownership(folder, settings, destination, ledger, is_setup=False)
        return ownership.replacement(destination.sizes(OWNERS))
    except HoldfastError as error:
        folder.is_copy_unreachable = True
        folder.report(f"warning: it is unknown whether another folder has replaced this one: {error.message}")
        return None
