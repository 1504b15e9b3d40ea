"""Pure parsers for the snapshot file. They take bytes, and return values or raise DamagedError.

Start with inventory.py.

trailer    the SHA-256 at the end of every snapshot
    compression, zstd_frames, gzip_members    the frames of each compression format
    seekable   a compressed snapshot with random access
    source     random access to the bytes of a database
    page, meta, bolt    bbolt's pages and B+tree
    record, crc, keyspace    etcd's records in that tree, and their totals and checksums
    head, inventory    the quick check (head) and the full scan (inventory)
    events, log_file    etcd's events, and the files of the continuous log
    writer, merge    a new snapshot from records, or from a snapshot and a log
    lineage    whether two states belong to one history

The input is untrusted: every offset, count and length is checked before it is used.
"""
