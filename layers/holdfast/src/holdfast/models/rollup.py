"""The event and result of the roll-up function."""

from holdfast.models.base import ClusterId, Model, Utc


class RollupEvent(Model):
    cluster: ClusterId
    scheduled_time: Utc | None = None


class RolledUp(Model):
    """`written` has the keys of the new roll-ups. The counts are of segments; nothing vouches for the `unsigned`."""

    cluster_id: ClusterId
    written: tuple[str, ...] = ()
    deleted: int = 0
    unsigned: int = 0
