# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Start the API server, and wait until it is ready.
# Variables: aside, pods (lines "CONTAINER MANIFEST"), api_url, api_ca, api_cert, api_key, limit_s.
every_s=0.25
move_pods back
rmdir "$aside" 2>/dev/null
api_is_ready() {
	clear_back_off
	output=$(ask_api GET /readyz 2>&1) && every_pod_runs
}
wait_for api_is_ready || stopped_by api_not_ready "$api_url/readyz is not ready after $limit_s s" "$output"
result '{"ready":true}'
