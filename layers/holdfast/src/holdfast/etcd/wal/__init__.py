"""Rebuild etcd's last state from a database and the write-ahead logs (WAL) of stopped members.

    log        the files of one member's log, and its unbroken runs of entries
    requests   the request in an entry
    store      etcd's state machine: a base with requests applied to it
    alignment  the proof that a base and a run share a history, and the entry at which they meet
    salvage    the choice among members and bases

The result is a state that the cluster had, or could have had. A replay ends at whatever is not understood.
"""
