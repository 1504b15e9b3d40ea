# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Report the size, revision and integrity of the SQLite database, and whether a process has it open. Read-only.
# Needs frames.sh, functions/k3s.sh and k3s_sqlite.sh.
# Variables: data. With contents, also count the keys and Secrets, and read the namespace kube-system.
database=$data/server/db/state.db

about() {
	[ -f "$database" ] || return 0
	echo "size=$(stat -L -c %s "$database" "$database-wal" 2>/dev/null | awk '{ sum += $1 } END { printf "%.0f", sum }')"
	! is_open "$database" || echo open=yes
	choose_sqlite || return 0
	if row=$(query "$database" 'SELECT (SELECT IFNULL(MAX(id), 0) FROM kine), (page_count - freelist_count) * page_size
		FROM pragma_page_count(), pragma_freelist_count(), pragma_page_size()' 2>said); then
		echo "revision=${row%|*}"
		echo "size=${row#*|}"
		echo "check=$(query "$database" 'PRAGMA quick_check(1)' 4 2>said | tail -n 1)"
		echo "check-error=$(grep -i error said | tail -n 1)"
		[ -z "${contents:-}" ] || echo "contents=$(query "$database" "SELECT COUNT(*),
			IFNULL(SUM(name GLOB '/registry/secrets/*'), 0),
			IFNULL(MAX(CASE name WHEN '/registry/namespaces/kube-system' THEN hex(substr(value, 1, 1024)) END), '')
			FROM kine WHERE id IN (SELECT MAX(id) FROM kine WHERE name GLOB '/*' GROUP BY name) AND NOT deleted" 2>/dev/null)"
	else
		echo "error=$(grep -i error said | tail -n 1 | grep . || echo "$sqlite_program failed")"
	fi
	rm -f said
}

about | section about | pack holdfast-k3s-sqlite-1
