# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Fetch the snapshot into $keep/snapshot.db, and check it. Takes over the files of prepare.sh. Needs common.sh.
# Variables: keep, data_dir, sha256, raw_size, compression; secret: snapshot_url.
is_preparing() { # sets $group; after a reboot, another process may have its id, but not its directory
	{ read -r group step_dir <"$keep.prepared/process"; } 2>/dev/null && [ "$(readlink "/proc/$group/cwd")" = "$step_dir" ]
}
await_preparation() { # wait while it makes progress; the restore tool writes nothing while it hashes the snapshot
	written=""
	while is_preparing; do
		written_now=$(du -sk "$keep.prepared" 2>/dev/null)
		if [ "$written_now" != "$written" ]; then
			written=$written_now stalled_at_s=$(($(uptime_s) + ${stall_s:-15} + raw_size / 50000000))
			say "waiting for the files that are being prepared"
		elif [ "$(uptime_s)" -ge "$stalled_at_s" ]; then
			kill -TERM "-$group"
			return
		fi
		sleep 0.1 2>/dev/null || sleep 1
	done
}
take_prepared() { # make the prepared folder $keep, if it is complete and unchanged, and $keep is empty
	await_preparation
	sealed=$(cat "$keep.prepared/snapshot.db-sealed" 2>/dev/null)
	[ -n "$sealed" ] && [ "$sealed" = "$(fingerprint "$keep.prepared" snapshot.db new)" ] || return 1
	rm -f "$keep.prepared/process" && rmdir "$keep" && mv "$keep.prepared" "$keep"
}
is_complete() { # FILE
	[ -f "$1" ] && [ "$(size_of "$1")" -eq "$raw_size" ]
}
fetch_in_one_pass() { # FILE: download, unpack and hash at the same time
	choose_sha256
	hash=$(stream "$snapshot_url" | { tee "$1" || rm -f "$1"; } | { head -c $((raw_size - 32)) | sha256 && cat >/dev/null; })
	is_complete "$1" && [ "$hash" = "$sha256" ] && [ "$(trailer_of "$1")" = "$sha256" ]
}
fetch_step_by_step() { # FILE: slower, but retries, and reports what went wrong
	rm -f "$1"
	download "$snapshot_url" "$keep/snapshot.db.object" "the snapshot"
	unpack "$keep/snapshot.db.object" "$1" restore_snapshot_differs
	rm -f "$keep/snapshot.db.object"
	is_complete "$1" && snapshot_is "$1" "$sha256"
}
need curl sha256sum dd od df
make_keep
prepared=""
if [ -d "$keep.prepared" ]; then
	if take_prepared; then prepared=',"prepared":true'; else rm -rf "$keep.prepared"; fi
	make_keep
fi
rm -f "$keep"/snapshot.db.*
if ! kept_snapshot_is "$sha256"; then
	rm -f "$keep"/snapshot.db*
	free=$(free_bytes "$keep")
	[ "$free" -ge $((raw_size * 2)) ] ||
		give_up restore_disk_full "$keep has $free bytes free; the snapshot needs twice its size of $raw_size bytes"
	if ! fetch_in_one_pass "$keep/snapshot.db.new" && ! fetch_step_by_step "$keep/snapshot.db.new"; then
		rm -f "$keep/snapshot.db.new"
		give_up restore_snapshot_differs "the download does not match the snapshot ($raw_size bytes, SHA-256 $sha256)"
	fi
	mv "$keep/snapshot.db.new" "$keep/snapshot.db" || give_up restore_disk_full "cannot write to $keep/snapshot.db"
	snapshot_stamp "$sha256" >"$keep/snapshot.db-checked"
fi
result "{\"bytes\":$(size_of "$keep/snapshot.db")$prepared}"
