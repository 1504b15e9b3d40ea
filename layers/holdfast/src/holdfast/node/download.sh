# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Download functions for restores. Load after common.sh and restore.sh. Uses the variable compression.

download() { # URL FILE WHAT: fails with download_* codes instead of upload_*
	load_proxy_settings
	(
		check_url "$1"
		exchange "$1" "$2" "" "$3"
	) 9>"$2.refused" || {
		sed -e 's/"code":"upload_/"code":"download_/' -e 's/"code":"node_disk_full/"code":"restore_disk_full/' "$2.refused" >&9
		exit 1
	}
	mv "$2.answer" "$2" || give_up restore_disk_full "cannot write to $2"
	rm -f "$2.error" "$2.refused"
}

unpack() { # FILE DESTINATION ERROR-CODE
	case $compression in
	zstd) set -- "$@" zstd -q -d -c ;;
	gzip) set -- "$@" gzip -d -c ;;
	*) set -- "$@" cat ;;
	esac
	object=$1 out=$2 code=$3
	shift 3
	need "$1"
	output=$({ "$@" <"$object" >"$out"; } 2>&1) || stopped_by "$code" "$1" "$output"
}
