# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Shared functions, which node.program() prepends to every program. Standard output gets exactly one line of JSON.
# Presigned URLs never appear in arguments or the environment: curl reads them from a pipe.
#
# Optional variables for a third-party S3 store: store_ca (PEM), store_proxy (http://HOST:PORT), put_headers
# ("name: value" lines for single PUTs; multipart uploads do not use them).
set -u
umask 077
LC_ALL=C
export LC_ALL
# Under sudo or the SSM agent, PATH often lacks the container tools. frames.sh adds the same folders.
PATH=$PATH:/usr/local/sbin:/usr/local/bin:/opt/bin:/usr/sbin:/sbin
if [ -f ./secrets ]; then
	# shellcheck disable=SC1091 # shell assignments, written by step.sh
	. ./secrets
	rm -f ./secrets
fi
# Reserve descriptor 9 for the result, and send all other output to stderr.
exec 9>&1 1>&2
: "${retry_pause_s:=2}" "${renew_pause_s:=60}" "${environment_file:=/etc/environment}"
MAX_ATTEMPTS=5
CURL_LIMITS='connect-timeout = 20
speed-limit = 1000
speed-time = 60'
warnings=""
: "${store_ca:=}" "${store_proxy:=}" "${put_headers:=}"
store_options=""
true # library: lines

as_json() { # TEXT: escape it for a JSON string, as at most 600 ASCII characters
	case $1 in *[!\ -~]* | *[\"\\]*) ;; *) printf '%.600s' "$1" && return ;; esac # most texts are plain
	printf '%s' "$(printf '%.600s' "$1" | tr -c '\40-\176' ' ' | sed 's/["\\]/\\&/g')"
}

result() { # JSON
	printf '%s\n' "$1" >&9
}

give_up() { # CODE MESSAGE: report an error and exit
	result "{\"code\":\"$1\",\"message\":\"$(as_json "$2")\"}"
	exit 1
}

warn() { # TEXT
	warnings="$warnings${warnings:+,}\"$(as_json "$1")\""
}

configure_store() { # set store_options; only curl uses the CA file, which is removed when the step ends
	if [ -n "$store_ca" ]; then
		printf '%s\n' "$store_ca" >./store-ca.pem || give_up node_disk_full "cannot write to $PWD"
		store_options='cacert = "./store-ca.pem"'
	fi
	[ -z "$store_proxy" ] || store_options="$store_options
proxy = \"$store_proxy\""
}
configure_store

# A running step's progress message is the last line of the file ./saying, which step.sh reads.

say() { # TEXT: report progress
	{ printf '%s\n' "$1" >./saying.new && mv -f ./saying.new ./saying; } 2>/dev/null # progress is best effort
}

run_with_progress() { # FILE COMMAND...: log the command's output to FILE, and report it as progress
	words=$1
	shift
	: >"$words" && ln -sf "$words" ./saying
	"$@" >>"$words" 2>&1 9>&- # the command's background processes must not keep the result descriptor open
}

need() { # TOOLS
	for tool in "$@"; do
		command -v "$tool" >/dev/null || give_up node_tool_missing "$tool is not on the node's PATH"
	done
}

size_of() { # FILE
	echo $(($(wc -c <"$1")))
}

find_space() { # DIRECTORY: set $free to the free bytes of its file system, and $device to that one's name and mount point
	usage=$(df -Pk "$1")
	set -f
	# shellcheck disable=SC2086 # split into words on purpose
	set -- ${usage##*"$LINE"}
	set +f
	case ${4:-} in '' | *[!0-9]*) free=0 ;; *) free=$(($4 * 1024)) ;; esac
	# shellcheck disable=SC2034 # used by the calling script
	device="${1:-} ${6:-}"
}

free_bytes() { # DIRECTORY
	find_space "$1"
	echo "$free"
}

error_line() { # FILE: print the error line of a tool's output
	output=$(grep -i '^error' "$1" 2>/dev/null | tail -n 1)
	printf '%s' "${output:-$(tail -n 1 "$1" 2>/dev/null)}"
}

failed() { # STATUS FILE CODE WHAT: exit with CODE, or with node_disk_full if the disk is full; 153 is SIGXFSZ
	if [ "$1" -eq 153 ] || grep -qiE 'no space left|file too large|disk quota|write error' "$2" 2>/dev/null; then
		give_up node_disk_full "$4: $(error_line "$2"); $(free_bytes .) bytes are free in $PWD"
	fi
	give_up "$3" "$4 exited with code $1: $(error_line "$2")"
}

choose_compression() { # prefer zstd, with one thread: a 4 MiB frame is too small to benefit from more
	compression=zstd
	for pack in "zstd -1 -q -c --single-thread" "zstd -1 -q -c"; do
		if $pack </dev/null >/dev/null 2>&1; then return; fi
	done
	need gzip
	# shellcheck disable=SC2034 # used by the calling script
	compression=gzip pack="gzip -1 -c"
}

compress_stream() { # compress standard input; put this function last in a pipeline, because it replaces the shell
	# shellcheck disable=SC2086 # split into words on purpose
	exec $pack
}

hex_to_bytes() { # HEX: print it as raw bytes
	digits=$1
	while [ ${#digits} -ge 2 ]; do
		byte=$((0x${digits%"${digits#??}"})) digits=${digits#??}
		# shellcheck disable=SC2059 # the format is an octal escape
		printf "\\$((byte >> 6))$((byte >> 3 & 7))$((byte & 7))"
	done
}

to_base64() {
	if command -v base64 >/dev/null; then base64; else openssl base64; fi
}

from_base64() {
	if command -v base64 >/dev/null; then base64 -d; else openssl base64 -d -A; fi
}

choose_md5() { # set has_md5; md5sum fails in FIPS mode
	has_md5=1
	case $(md5sum </dev/null 2>/dev/null) in
	d41d8cd98f00b204e9800998ecf8427e*) if command -v base64 >/dev/null || command -v openssl >/dev/null; then return; fi ;;
	esac
	has_md5=0
	warn "the node cannot compute MD5, so its uploads had no Content-MD5 checksum"
}

choose_sha256() { # prefer openssl, which is three times faster on CPUs with SHA extensions
	has_openssl=0
	case $(openssl dgst -sha256 </dev/null 2>/dev/null) in *e3b0c44298fc1c149afbf4c8996fb924*) has_openssl=1 ;; esac
}

sha256() { # print the hash of standard input in hex
	if [ "$has_openssl" -eq 1 ]; then digest=$(openssl dgst -sha256); else digest=$(sha256sum); fi
	digest=${digest##*= }
	echo "${digest%% *}"
}

from_environment_file() { # NAME NAME: print the last value that $environment_file assigns to either variable
	sed -n -e 's/^[[:space:]]*//' -e 's/^export[[:space:]]*//' -e "s/^$1=//p" -e "s/^$2=//p" "$environment_file" |
		tail -n 1 | sed -e 's/[[:space:]]*$//' -e 's/^"\(.*\)"$/\1/' -e "s/^'\(.*\)'\$/\1/"
}

load_proxy_settings() { # sudo and the SSM agent drop proxy variables, and curl only reads lowercase http_proxy
	for names in http_proxy:HTTP_PROXY https_proxy:HTTPS_PROXY no_proxy:NO_PROXY; do
		name=${names%:*} upper=${names#*:}
		eval "value=\${$name:-\${$upper:-}}"
		if [ -z "$value" ] && read_file "$environment_file" && case $content in *_proxy=* | *_PROXY=*) ;; *) false ;; esac then value=$(from_environment_file "$name" "$upper"); fi
		[ -z "$value" ] || export "$name=$value"
	done
}

host_of() { # URL: print its host, without password, path or query
	host=${1#*://}
	host=${host%%[/?]*}
	printf '%s' "${host##*@}"
}

describe_host() { # URL: describe the host and proxy for a message
	case ${store_proxy:+set}$1 in set*) proxy=$store_proxy ;; https:*) proxy=${https_proxy:-} ;; *) proxy=${http_proxy:-} ;; esac
	printf '%s' "$(host_of "$1")${proxy:+ (the proxy $(host_of "$proxy") is set)}"
}

curl_error() { # NAME: print curl's error without any URL
	grep '^curl:' "$1.error" | head -n 1 | sed -e "s/'[^']*'//g" -e 's/[^ ]*:\/\/[^ ]*//g'
}

s3_error() { # NAME: print only the code and message of S3's response, because the rest may echo the signature
	sed -n -e 's/.*<Code>\([^<]*\)<\/Code>.*<Message>\([^<]*\)<.*/\1: \2/p' "$1.answer" | head -n 1
}

request() { # URL NAME CURL-CONFIG: try once; sets http and curl_code, writes NAME.answer and NAME.error
	: >"$2.answer"
	[ -z "${relay_dir:-}" ] || { relayed_request "$@"; return; } # see relay_client.sh
	# Use only options that curl 7.29 has. -q ignores root's .curlrc.
	http=$(
		curl -q -sS -g -K - -o "$2.answer" -w '%{http_code}' 2>"$2.error" <<-END
			url = "$1"
			$CURL_LIMITS
			$store_options
			$3
		END
	)
	curl_code=$?
}

exchange() { # URL NAME CONFIGURATION WHAT: send a request, retrying transient failures
	tries=0
	while :; do
		tries=$((tries + 1))
		request "$1" "$2" "$3"
		case $curl_code:$http in 0:2*) return ;; esac
		why="$4 at $(describe_host "$1")"
		case $curl_code:$http in
		0:400)
			case $(s3_error "$2") in
			BadDigest*) verdict=upload_part_rejected ;;
			RequestTimeout*) verdict=upload_unreachable ;;
			*Expired*) give_up upload_url_expired "$why: $(s3_error "$2")" ;;
			*) give_up upload_refused "$why: HTTP 400 $(s3_error "$2")" ;;
			esac
			;;
		0:403)
			if grep -qi expired "$2.answer"; then give_up upload_url_expired "$why: $(s3_error "$2")"; fi
			give_up upload_denied "$why: HTTP 403 $(s3_error "$2")"
			;;
		0:404) give_up upload_gone "$why: HTTP 404 $(s3_error "$2")" ;;
		0:429 | 0:5*) verdict=upload_unreachable ;;
		0:*) give_up upload_refused "$why: HTTP $http $(s3_error "$2")" ;;
		2:*) give_up node_curl_too_old "curl rejected an option that curl 7.29 supports: $(curl_error "$2")" ;;
		23:* | 26:*) failed "$curl_code" "$2.error" node_disk_full "$why: curl" ;;
		35:*) verdict=upload_untrusted ;;
		51:* | 60:* | 77:* | 83:*) give_up upload_untrusted "$why: $(curl_error "$2")" ;;
		*) verdict=upload_unreachable ;;
		esac
		[ $tries -lt $MAX_ATTEMPTS ] || break
		sleep $((retry_pause_s << (tries - 1)))
	done
	case $curl_code in
	0) give_up "$verdict" "$why: HTTP $http $(s3_error "$2") after $tries attempts" ;;
	*) give_up "$verdict" "$why: $(curl_error "$2") after $tries attempts" ;;
	esac
}

as_headers() { # LINES: convert them to curl's config format
	printf '%s\n' "$1" | sed -n -e 's/["\\]//g' -e 's/..*/header = "&"/p'
}

send() { # FILE URL WHAT [HEADERS]: upload the file
	header=""
	[ -z "${4:-}" ] || header=$(as_headers "$4")
	if [ "$has_md5" -eq 1 ]; then
		md5=$(md5sum <"$1")
		header="$header
header = \"Content-MD5: $(hex_to_bytes "${md5%% *}" | to_base64)\""
	fi
	exchange "$2" "$1" "upload-file = \"$1\"
$header" "$3"
	rm -f "$1" "$1.answer" "$1.error"
}

check_url() { # URL: reject characters that could inject curl options
	case $1 in
	*\"* | *\\* | *[[:space:]]*) ;;
	http://?* | https://?*) return ;;
	esac
	give_up upload_plan_invalid "missing or invalid URL"
}

remove_work() { # retry, because a process that was just killed may still be writing
	tries=0
	until rm -rf store-ca.pem work 2>/dev/null || [ $tries -eq 5 ]; do
		sleep 1
		tries=$((tries + 1))
	done
}

prepare_work_dir() { # create an empty ./work, and choose the tools
	[ ! -e work ] || rm -rf work
	mkdir work || give_up node_work_dir "cannot create the directory $PWD/work"
	choose_compression
	choose_md5
	choose_sha256
	load_proxy_settings
}

encryption_keys() { # FILE: print an EncryptionConfiguration's "provider:name" pairs as JSON, without secrets
	# A name can be any text. Outside quotes, a line ends an entry, and so does punctuation in JSON or flow style.
	awk '
		function entry(text, field, name) {
			sub(/^[ \t-]*/, "", text); sub(/[ \t\r]*$/, "", text)
			if (!match(text, /^["\047]?[a-z]+["\047]?[ \t]*:[ \t]*/)) return
			field = substr(text, 1, RLENGTH); name = substr(text, RLENGTH + 1); gsub(/[^a-z]/, "", field)
			if (field ~ /^(aescbc|aesgcm|secretbox|kms|identity)$/) provider = field
			if (field != "name" || name == "" || provider == "") return
			name = provider ":" as_json(name)
			if (!seen[name]++) { printf "%s\"%s\"", comma, name; comma = "," }
		}
		function as_json(text, mark, out, i, c) {
			mark = substr(text, 1, 1); out = ""
			if (mark == "\"" || mark == "\047") text = substr(text, 2, length(text) - 2)
			if (mark == "\047") gsub(/\047\047/, "\047", text)
			for (i = 1; i <= length(text); i++) {
				c = substr(text, i, 1)
				if (mark == "\"" && substr(text, i) ~ /^\\(["\\\/]|u[0-9a-fA-F][0-9a-fA-F][0-9a-fA-F][0-9a-fA-F])/)
					c = c substr(text, ++i, 1)
				else if (c == "\"" || c == "\\") c = "\\" c
				else if (c ~ /[\001-\037]/) c = " "
				out = out c
			}
			return out
		}
		{
			token = quote = ""
			for (at = 1; at <= length($0); at++) {
				char = substr($0, at, 1)
				if (quote != "") {
					if (char == "\\" && quote == "\"") char = char substr($0, ++at, 1)
					else if (char == quote) quote = ""
				} else if (char == "#" && token ~ /(^|[ \t])$/) break
				else if (char ~ /["\047]/ && token ~ /(^[ \t-]*|:[ \t]*|\047)$/) quote = char
				else if (index("{[", char) && (depth || token ~ /(^[ \t-]*|:[ \t]*)$/) || depth && index("]},", char)) {
					depth += index("{[", char) ? 1 : char == "," ? 0 : -1
					entry(token); token = char = ""
				}
				token = token char
			}
			entry(token)
		}
	' <"$1"
}
