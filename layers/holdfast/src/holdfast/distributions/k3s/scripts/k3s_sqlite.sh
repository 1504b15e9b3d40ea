# shellcheck shell=sh disable=SC2034,SC2154 # variables are shared with the caller
# Query SQLite with the node's sqlite3 or Python. VACUUM INTO works on a read-only connection since SQLite 3.28.
_python_query='
import sqlite3, sys, urllib.parse
try:
    uri = "file:%s?mode=ro" % urllib.parse.quote(sys.argv[1])
    for row in sqlite3.connect(uri, timeout=30, isolation_level=None, uri=True).execute(sys.argv[2]):
        print(*row, sep="|")
except sqlite3.Error as error:
    sys.exit("Error: %s" % error)
'

sqlite_version() { # PROGRAM: print the version of its SQLite library, or nothing
	case $1 in
	sqlite3) sqlite3 -version ;;
	*) "$1" -I -c 'import sqlite3; print(sqlite3.sqlite_version)' ;;
	esac </dev/null 2>/dev/null | sed -n '1s/^\(3\.[0-9][0-9]*\.[0-9.]*\).*/\1/p'
}

choose_sqlite() { # set sqlite_program, or set sqlite_problem and fail
	sqlite_problem=""
	for sqlite_program in sqlite3 python3; do
		version=$(sqlite_version $sqlite_program)
		[ -n "$version" ] || continue
		[ "$(echo "$version" | cut -d . -f 2)" -lt 28 ] || { sqlite_problem="" && return; }
		sqlite_problem="its $sqlite_program has SQLite $version, but a backup needs 3.28 or later"
	done
	sqlite_problem=${sqlite_problem:-it has neither sqlite3 nor a python3 with the sqlite3 module}
	return 1
}

query() { # FILE SQL [SECONDS]: run one statement read-only, and print its rows with | between the columns
	case $sqlite_program in
	sqlite3) ${3:+timeout "$3"} sqlite3 -batch -bail -init /dev/null -readonly -list -cmd '.timeout 30000' "$1" "$2" ;;
	*) ${3:+timeout "$3"} python3 -I -c "$_python_query" "$1" "$2" ;;
	esac </dev/null
}
