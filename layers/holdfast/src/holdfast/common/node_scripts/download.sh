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

stream() { # URL: print the unpacked object, in one attempt; the caller must check the output
	load_proxy_settings
	(check_url "$1") 9>/dev/null || return 1
	if [ -n "${relay_dir:-}" ]; then
		relay_transfer "$1" "" 3>/dev/null 2>&3 | decompress 2>/dev/null
		return
	fi
	curl -q -sS -f -g -K - 2>/dev/null <<-END | decompress 2>/dev/null
		url = "$1"
		$CURL_LIMITS
		$store_options
	END
}

decompress() {
	case $compression in zstd) zstd -q -d -c ;; gzip) gzip -d -c ;; *) cat ;; esac
}

unpack() { # FILE DESTINATION ERROR-CODE
	case $compression in zstd | gzip) need "$compression" ;; esac
	output=$({ decompress <"$1" >"$2"; } 2>&1) || stopped_by "$3" "$compression" "$output"
}
