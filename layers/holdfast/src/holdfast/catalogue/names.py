"""Finding backups by name. The manifest records a name, and the catalogue only indexes it."""

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.catalog import UNUSABLE_MANIFEST, list_backups, load_manifest, stored_backup_ids
from holdfast.common.naming import parse_backup_id
from holdfast.errors import PermanentError


def backups_named(reader: ObjectReader, cluster_id: str, name: str) -> list[str]:
    """Return the ids of the backups with this name, newest first, whatever their state.

    Makes two LIST calls per 1,000 backups, and one GET for each manual backup whose name the catalogue may lack.
    """
    stored = stored_backup_ids(reader, cluster_id)
    # Damage can be catalogued without reading the manifest.
    names = {each.backup_id: each.name for each in list_backups(reader, cluster_id) if each.name or each.raw_size}
    for backup in stored - names.keys():
        if parse_backup_id(backup)[1] == "manual":
            names[backup] = _name_in_manifest(reader, cluster_id, backup)
    return sorted((backup for backup, given in names.items() if given == name), reverse=True)


def _name_in_manifest(reader: ObjectReader, cluster_id: str, backup: str) -> str:
    try:
        return load_manifest(reader, cluster_id, backup)[0].name
    except PermanentError as error:
        if error.code not in UNUSABLE_MANIFEST:
            raise
        return ""
