# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Restart the containers that watch the API, to clear their caches.
# Variables: containers (their names), limit_s.
need_docker
# shellcheck disable=SC2086 # split into words on purpose
output=$(docker restart -t 10 $containers 2>&1) || stopped_by container_not_started "docker restart $containers" "$output"
stay_running() { # a misconfigured container runs briefly before it exits
	all_run && sleep 3 && all_run
}
wait_for stay_running || stopped_by container_not_started "the containers were still not stable after $limit_s s" "$output"
result '{"active":true}'
