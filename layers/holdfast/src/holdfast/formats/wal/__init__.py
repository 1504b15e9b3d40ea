"""Rebuild etcd's last state from a database and the write-ahead logs (WAL) of stopped members.

Start with salvage.py.

log        the files of one member's log, and its unbroken runs of entries
    requests   the request in an entry
    store      etcd's state machine: a base with requests applied to it
    alignment  the proof that a base and a run share a history, and the entry at which they meet
    playback   the replay of a run, and where etcd may have done something else
    writes     an index of the writes that a run attempts
    audit      the check of a member's database against its log and other members
    patchwork  an exact base from the intact parts of damaged databases
    inference  which writes succeeded, if there is no base
    rescue     an inexact state from the surviving leaves and those writes
    candidates the order of the logs, and the evidence of lost writes
    salvage    the choice among members and bases

Except for a rescue, the result is a state that the cluster had, or could have had. A replay ends at whatever is not
understood.
"""
