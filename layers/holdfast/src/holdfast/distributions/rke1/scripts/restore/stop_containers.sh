# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Stop containers, and keep Docker from restarting them, even after a reboot.
# Variables: aside, containers (their names), limit_s, drain_s (default: 10).
need_docker
output=$(mkdir -p "$aside" 2>&1 && chmod 700 "$aside" 2>&1) || stopped_by restore_tool_failed "creating $aside" "$output"
for each in $containers; do disable_restart "$each"; done
# Stop all at once, and kill any that takes more than drain_s seconds.
# shellcheck disable=SC2086 # split into words on purpose
output=$(docker stop -t "${drain_s:-10}" $containers 2>&1) || stopped_by container_not_stopped "docker stop $containers" "$output"
wait_for none_runs || stopped_by container_not_stopped "the containers did not stop within $limit_s s" "$output"
# shellcheck disable=SC2086 # split into words on purpose
result "{\"stopped\":[$(names $containers)]}"
