# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Restore the containers' restart policies, start them, and wait until they are running.
# Variables: aside, containers (their names), limit_s.
need_docker
for each in $containers; do start_container "$each"; done
rmdir "$aside" 2>/dev/null
wait_for all_run || stopped_by container_not_started "the containers did not start within $limit_s s" "$output"
# shellcheck disable=SC2086 # split into words on purpose
result "{\"started\":[$(names $containers)]}"
