# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Print etcd's responses to Status and Snapshot as one compressed stream of gRPC messages. Writes no file.
# It must lead its own process group, all of which ends with it: after limit_s at the latest, even if nobody reads.
#
# Variables: endpoint, ca, cert, key_file, compression (zstd or gzip), limit_s. A distribution may define before_stream.
set -u
PATH=$PATH:/usr/local/sbin:/usr/local/bin:/opt/bin:/usr/sbin:/sbin

give_up() { # CODE MESSAGE: as in common.sh, but from any process of the group
	printf '%s\n' "$2" >&2
	kill -TERM $$
	exit 1
}

call() { # METHOD: the request is an empty message. etcd reports an error in a header or trailer, with HTTP 200
	headers=$(printf '\0\0\0\0\0' | curl -q -sS -f -g --http2 --noproxy '*' --connect-timeout 5 \
		--cacert "$ca" --cert "$cert" --key "$key_file" -H content-type:application/grpc -H te:trailers \
		--data-binary @- -D /dev/fd/3 "$endpoint/etcdserverpb.Maintenance/$1" 3>&1 2>&1 >&4) ||
		give_up - "$1: $(printf '%s\n' "$headers" | grep '^curl:' | head -n 1)"
	case $headers in *"grpc-status: "[1-9]*) give_up - "$1: $(printf '%s\n' "$headers" | grep '^grpc-')" ;; esac
}

stream() {
	if command -v before_stream >/dev/null; then before_stream; fi
	{ call Status && call Snapshot; } 4>&1 | nice "$compression" -1 -q -c
}

trap 'trap "" TERM; kill -TERM -$$' EXIT
trap 'exit 1' TERM INT HUP
{ sleep "$limit_s" && give_up - "the stream did not end within $limit_s s"; } >/dev/null &
stream &
wait $!
