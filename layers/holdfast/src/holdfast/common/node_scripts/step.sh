# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Start, poll or cancel a step: a script that runs in the background, with its state in the directory $steps/$key. The
# caller that creates the directory runs the step; later callers only get its state. Prints one line of JSON, then the
# step's output.
#
# Variables: action (start, cancel or key), steps, key. For start also:
#   body                 the script
#   secrets              shell assignments
#   sealed, sealed_pass  replace `secrets`: the assignments, encrypted with the public key from the action `key`
#   timeout_s, grace_s   the step's timeout, and the cleanup time after it
#   spare                replaces `steps` if that has no room
#   niceness             added to the script's nice value (default 10)
#   stay_s               how long to wait for the step before responding
#   limit, err_limit     how many bytes of stdout and stderr to return
set -u
umask 077
LC_ALL=C
export LC_ALL
dir=$steps/$key
read -r boot_id </proc/sys/kernel/random/boot_id

answer() { # STATE [MORE JSON]
	printf '{"holdfast":"step","state":"%s"%s}\n' "$1" "${2:-}"
}

give_up() { # CODE MESSAGE
	answer failed ",\"code\":\"$1\",\"message\":\"$2\""
	exit 0
}

alive() { # DIRECTORY: whether its process is running, and the pid has not been reused
	{ read -r pid since boot <"$1/process" && read -r stat <"/proc/$pid/stat"; } 2>/dev/null || return 1
	# shellcheck disable=SC2086 # split into words on purpose; the program name may contain anything
	set -- ${stat##*) }
	case $1 in Z | X) return 1 ;; esac # dead, but not reaped yet
	[ "$boot" = "$boot_id" ] && [ "${20:-}" = "$since" ]
}

plain() { # replace each byte that a terminal, JSON or Systems Manager would alter
	tr -c '\11\12\40-\176' '?'
}

progress_message() { # print the last non-blank line of $dir/saying, JSON-escaped; progress bars end lines with CR
	[ -f "$dir/saying" ] || return 0
	tail -c 4096 "$dir/saying" | tr '\11\15' ' \12' | plain | grep '[^ ]' | tail -n 1 | cut -c 1-200 | sed 's/["\\]/\\&/g'
}

# Signal the processes that have left the step's process group; timeout(1), for example, starts its own group. The
# function is stored in a string, so that the step's shell can define it too.
# shellcheck disable=SC2016 # expanded by eval
strays='strays() { # SIGNAL SESSION
	signal=$1 session=$2
	for each in /proc/[0-9]*; do
		{ read -r stat <"$each/stat"; } 2>/dev/null || continue
		set -- ${stat##*) }
		if [ "${4:-}" = "$session" ] && [ "$3" != "$session" ]; then kill "-$signal" "${each#/proc/}" 2>/dev/null; fi
	done
}'
eval "$strays"

# A script lists paths in ./leftovers to have them removed when it ends, and in ./staged to keep them for a later step.
forget() { # DIRECTORY: remove it, and the paths in both lists
	for list in "$1/leftovers" "$1/staged"; do
		[ ! -f "$list" ] || while IFS= read -r path; do rm -rf -- "$path"; done <"$list"
	done
	rm -rf -- "$1" "$1.key"
}

end() { # DIRECTORY: stop its whole session, with TERM first so that its trap can clean up
	tries=0
	until [ -f "$1/process" ] || [ $tries -eq 5 ]; do # the step may have only just been created
		sleep 1
		tries=$((tries + 1))
	done
	if alive "$1"; then
		strays TERM "$pid"
		kill -TERM "-$pid" 2>/dev/null
		tries=0
		while alive "$1" && [ $tries -lt 10 ]; do
			sleep 1
			tries=$((tries + 1))
		done
		strays KILL "$pid" # the pid is not reused while the session has members
		alive "$1" && kill -KILL "-$pid" 2>/dev/null
	fi
	forget "$1"
}

show() {
	has_process_file=no
	[ ! -f "$dir/process" ] || has_process_file=yes # check this first: the file may appear at any moment
	if [ -f "$dir/code" ]; then
		read -r code <"$dir/code"
		out=$(wc -c <"$dir/out") err=0
		[ ! -s "$dir/err" ] || err=$(wc -c <"$dir/err")
		answer finished ",\"exit_code\":$code,\"stdout_bytes\":$((out)),\"stderr_bytes\":$((err))"
		if [ $((out)) -le "$limit" ]; then plain <"$dir/out"; else head -c "$limit" "$dir/out" | plain; fi
		echo
		[ $((err)) -eq 0 ] || tail -c "$err_limit" "$dir/err" | plain
	elif alive "$dir"; then
		done_count=0 total=0
		[ ! -f "$dir/progress" ] || read -r done_count total <"$dir/progress"
		answer running ",\"done\":$((done_count)),\"total\":$((total)),\"said\":\"$(progress_message)\""
		return 1
	elif [ -f "$dir/code" ]; then # it finished between the two checks
		show
	elif [ -d "$dir" ] && [ $has_process_file = no ] && [ -z "$(find "$dir" -maxdepth 0 -mmin +1)" ]; then
		# The caller that created the directory has not recorded its process yet.
		answer running ',"done":0,"total":0'
		return 1
	else
		forget "$dir"
		answer lost
	fi
}

wait_briefly() { # wait up to a second for the step to finish
	# The pipe ends with the step. Opening it for writing first keeps the opening for reading from blocking.
	# shellcheck disable=SC2094 # it is a pipe
	{ [ ! -p "$dir/ended" ] || timeout 1 cat 6<>"$dir/ended" <"$dir/ended" 6<&-; } 2>/dev/null
	case $? in 124 | 143) return ;; esac
	tries=0
	while [ ! -f "$dir/code" ] && [ $tries -lt 20 ]; do
		sleep 0.05 2>/dev/null || { sleep 1 && return; }
		tries=$((tries + 1))
	done
}

sweep() { # remove steps that have been untouched for two days
	# shellcheck disable=SC2044 # a step's name has no spaces
	for old in $(cd "$steps" && exec find . -mindepth 1 -maxdepth 1 -type d -mmin +2880); do
		alive "$steps/${old#./}" || forget "$steps/${old#./}"
	done
}

unseal() {
	openssl pkeyutl -decrypt -inkey "$dir.key/private.pem" -pkeyopt rsa_padding_mode:oaep -pkeyopt rsa_oaep_md:sha256 \
		-in "$dir/sealed_pass" -out "$dir/pass" &&
		openssl enc -d -aes-256-cbc -md sha256 -pbkdf2 -iter 10000 -pass "file:$dir/pass" -in "$dir/sealed" -out "$dir/secrets"
}

launch() {
	printf '%s\n' "$body" >"$dir/script" || {
		forget "$dir"
		give_up node_disk_full "cannot write the step to $dir"
	}
	if [ -n "${sealed:-}" ]; then
		printf '%s\n' "$sealed" | base64 -d >"$dir/sealed"
		printf '%s\n' "$sealed_pass" | base64 -d >"$dir/sealed_pass"
		unseal 2>"$dir/err" || {
			forget "$dir"
			give_up node_unseal_failed "the node cannot decrypt the secrets sent to it"
		}
		rm -rf "$dir.key" "$dir/sealed" "$dir/sealed_pass" "$dir/pass"
	else
		printf '%s\n' "${secrets:-}" >"$dir/secrets"
	fi
	ended=$dir/ended
	mkfifo "$ended" 2>/dev/null || ended=/dev/null
	# Fork twice, so that no shell prints a job status message when the step ends.
	# shellcheck disable=SC2016 # the inner shell expands it
	(setsid sh -c '
		cd "$1" || exit
		register() { echo "$$ ${21} $1" >process.new && mv process.new process; } # BOOT_ID STAT...
		read -r stat </proc/$$/stat
		register "$3" ${stat##*) }
		# A killed script cannot clean up after itself. Its temporary files are in ./work.
		tidy() {
			set -- store-ca.pem secrets work relay
			rm -rf "$@" || { sleep 1 && rm -rf "$@"; } # a killed process may still be writing
			[ ! -f leftovers ] || while IFS= read -r path; do rm -rf -- "$path"; done <leftovers
		}
		eval "$5"
		trap : TERM
		nice -n "$6" sh ./script >out 2>err </dev/null 8>&- &
		child=$!
		# The watchdog outlives a hung script. Both share a session, so one signal stops everything.
		(
			exec 8>&-
			sleep "$2"
			trap "" TERM
			echo 124 >expired.new && mv expired.new expired
			strays TERM $$
			kill -TERM -$$
			sleep "$4"
			strays KILL $$
			tidy
			mv expired code
			kill -KILL -$$
		) >/dev/null 2>&1 &
		wait $child
		code=$?
		while kill -0 $child 2>/dev/null; do wait $child; code=$?; done
		trap "" TERM
		strays TERM $$
		kill -TERM -$$
		tidy
		[ -f expired ] && code=124
		echo $code >code.new && mv code.new code
	' holdfast-step "$dir" "$timeout_s" "$boot_id" "${grace_s:-10}" "$strays" "${niceness:-10}" </dev/null >/dev/null 2>&1 &) 8<>"$ended"
}

make_key() { # print the step's public key, or its state if it has started; concurrent callers get the same key
	command -v openssl >/dev/null || give_up node_tool_missing "openssl is not installed on the node"
	mkdir -p "$dir.key"
	if ! [ -s "$dir.key/private.pem" ]; then
		openssl genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:2048 -out "$dir.key/$$" 2>/dev/null
		ln "$dir.key/$$" "$dir.key/private.pem" 2>/dev/null
		rm -f "$dir.key/$$"
	fi
	public=$(openssl pkey -in "$dir.key/private.pem" -pubout 2>/dev/null | grep -v -e ----- | tr -d '\n')
	if [ -d "$dir" ]; then
		show
	elif [ -z "$public" ]; then
		give_up node_unseal_failed "openssl cannot generate a key"
	else
		answer key ",\"public_key\":\"$public\""
	fi
}

has_room() { # whether a query fits into $steps. Only writing shows a quota, a lack of inodes or a read-only disk
	[ -d "$steps" ] || mkdir -p "$steps" || return
	printf '%0300000d' 0 >"$dir.room"
	set -- $?
	rm -f "$dir.room"
	return "$1"
}

if [ -n "${spare:-}" ] && [ ! -d "$dir" ] && { [ -d "$spare/$key" ] || ! has_room 2>/dev/null; }; then
	steps=$spare dir=$spare/$key
fi
[ -d "$steps" ] || mkdir -p "$steps" 2>/dev/null || give_up node_work_dir "cannot create the directory $steps"
case $action in
cancel)
	case $key in
	*.) set -- "$dir"* ;; # every step with this key prefix
	*) set -- "$dir" ;;
	esac
	for each in "$@"; do
		each=${each%.key}
		if [ -d "$each" ]; then end "$each" & else rm -rf "$each.key"; fi
	done
	wait
	answer none
	;;
key) if [ -d "$dir" ]; then show; else make_key; fi ;;
start)
	if [ ! -d "$dir" ] && mkdir "$dir" 2>/dev/null; then
		sweep
		launch
		[ "$stay_s" -le 0 ] || { wait_briefly; stay_s=$((stay_s - 1)); }
	fi
	[ -d "$dir" ] || give_up node_work_dir "cannot create the directory $dir; is the disk full?"
	while :; do
		if [ "$stay_s" -le 0 ] || [ -f "$dir/code" ] || ! alive "$dir"; then
			output=$(show && echo .) && break
			[ "$stay_s" -gt 0 ] || break
		fi
		wait_briefly
		stay_s=$((stay_s - 1))
	done
	printf '%s\n' "${output%.}"
	;;
esac
