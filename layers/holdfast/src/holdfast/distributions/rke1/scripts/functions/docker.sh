# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Shared functions for RKE1 restores. After a reboot or a daemon restart, Docker's restart policy starts even containers
# that were stopped manually. So the policy is turned off while a container must stay down. $aside/NAME records its
# previous state as "RUNNING POLICY:RETRIES".

inspect_container() { # NAME FORMAT: print the result as one line, because Docker starts an error with a blank line
	inspected=$(output_of docker inspect --type container --format "$2" "$1" </dev/null)
	code=$?
	printf '%s\n' "$inspected" | tr '\n' ' ' | sed 's/^ *//; s/ *$//'
	return $code
}

need_docker() {
	answers docker || give_up restore_runtime_silent "docker is not responding on this node"
}

disable_restart() { # NAME: keep Docker from restarting the container
	was=$(inspect_container "$1" '{{.State.Running}} {{.HostConfig.RestartPolicy.Name}}:{{.HostConfig.RestartPolicy.MaximumRetryCount}}') ||
		stopped_by container_missing "the container $1" "$was"
	if [ ! -s "$aside/$1" ]; then # record it only once: a retry would see this script's changes
		output=$({ printf '%s\n' "$was" >"$aside/.$1.new" && mv "$aside/.$1.new" "$aside/$1"; } 2>&1) ||
			stopped_by restore_tool_failed "writing $aside/$1" "$output"
	fi
	output=$(docker update --restart=no "$1" 2>&1) || stopped_by container_not_stopped "docker update --restart=no $1" "$output"
}

convert_policy() { # POLICY:RETRIES: convert it for docker update
	case $1 in
	on-failure:*) echo "$1" ;;
	:*) echo no ;;
	*) echo "${1%%:*}" ;;
	esac
}

restore_policy() { # NAME: restore the restart policy, and set $ran to whether the container was running
	ran=true
	[ -s "$aside/$1" ] || return 0
	read -r ran policy <"$aside/$1"
	policy=$(convert_policy "$policy")
	output=$(docker update "--restart=$policy" "$1" 2>&1) ||
		stopped_by container_not_started "docker update --restart=$policy $1" "$output"
}

start_container() { # NAME: restore the restart policy, and start the container
	restore_policy "$1"
	output=$(docker start "$1" 2>&1) || stopped_by container_not_started "docker start $1" "$output"
	rm -f "$aside/$1"
}

states() { # print "NAME STATE" for each container; a crash loop shows as "restarting"
	for name in $containers; do echo "$name $(inspect_container "$name" '{{.State.Status}}')"; done
}

none_runs() {
	output=$(states)
	! printf '%s\n' "$output" | grep -vqE ' (exited|created|dead)$'
}

all_run() {
	output=$(states)
	! printf '%s\n' "$output" | grep -vq ' running$'
}

names() { # NAMES: print them as JSON strings
	printf '%s\n' "$@" | awk 'NF { printf "%s\"%s\"", comma, $1; comma = "," }'
}
