# shellcheck shell=sh
# Pass one step's requests (relay_client.sh) to Holdfast over standard input and output, one at a time, until the step
# ends. Argument: the step's directory. Several servers may run for one step.
#
#   prints   holdfast-relay          once, first
#            idle                    about once a second, so that both sides notice a lost connection
#            request SIZE MD5 URL    followed by SIZE bytes, unless SIZE is -
#   reads    STATUS, then any number of times LENGTH and that many bytes, then 0
#   prints   next                    after those bytes; head may read ahead, so nothing more is sent until then
set -u
umask 077
step=$1 job="" beats=0 rounds=0
exec 2>/dev/null

conclude() { # STATUS
	exec 4<&- 5>&-
	[ -z "$job" ] || { echo "$1" >"$job/new" && mv "$job/new" "$job/status"; }
	job=""
}

beat() {
	beats=$((beats + 1))
	echo "$$.$beats" >"$step/relay/beat"
	echo "$$.$beats" >"$job/beat"
}

serve() {
	read -r size rest <"$job/claimed" || return
	# A reader must exist while the pipe is opened, or that would block. A client that has gone then causes SIGPIPE.
	# shellcheck disable=SC2094 # it is a pipe
	command exec 6<>"$job/body" 5>"$job/body" 6<&- || return
	[ "$size" = - ] || command exec 4<"$job/upload" || return
	beat
	printf 'request %s %s\n' "$size" "$rest"
	[ "$size" != - ] || size=0
	while [ "$size" -gt 0 ]; do
		dd bs=131072 count=32 <&4 || exit
		size=$((size - 4194304))
		beat
	done
	read -r status || exit
	while :; do
		read -r length || exit
		[ "$length" -gt 0 ] || break
		head -c "$length" >&5 || exit
		beat
		echo next
	done
	conclude "$status"
}

trap 'conclude lost' EXIT
trap 'exit 1' HUP INT PIPE TERM
echo holdfast-relay
while [ -d "$step" ] && [ ! -f "$step/code" ]; do
	for each in "$step"/relay/*/request; do
		if [ -f "$each" ] && mv "$each" "${each%/*}/claimed"; then
			job=${each%/*}
			serve || conclude lost
		fi
	done
	rounds=$((rounds + 1))
	[ $((rounds % 20)) -ne 0 ] || echo idle || exit
	sleep 0.05 || sleep 1
done
