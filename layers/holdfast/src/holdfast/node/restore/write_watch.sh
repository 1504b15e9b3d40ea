# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Create a test object through the API server, watch for it, and delete it.
# Variables: api_url, api_ca, api_cert, api_key, run, limit_s.
all=/api/v1/namespaces/kube-system/configmaps
write_configmap() {
	output=$(ask_api DELETE "$all/holdfast-restore" 2>&1)
	output=$(ask_api GET "$all?limit=1" 2>&1) || return 1
	before=$(printf '%s' "$output" | sed 's/"items".*//' | sed -n 's/.*"resourceVersion": *"\([0-9]*\)".*/\1/p')
	output=$(ask_api POST "$all" "{\"kind\":\"ConfigMap\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"holdfast-restore\"},\"data\":{\"run\":\"$run\"}}" 2>&1)
}
watch_sees_write() {
	output=$(ask_api GET "$all?watch=1&fieldSelector=metadata.name%3Dholdfast-restore&resourceVersion=$before&timeoutSeconds=2" 2>&1)
	case $output in *'"ADDED"'*"$run"*) ;; *) return 1 ;; esac
}
wait_for write_configmap || stopped_by api_write_failed "writing a ConfigMap" "$output"
wait_for watch_sees_write || stopped_by api_watch_silent "watching ConfigMaps from revision $before" "$output"
output=$(ask_api DELETE "$all/holdfast-restore" 2>&1) || stopped_by api_write_failed "removing the ConfigMap" "$output"
result '{"wrote":true,"seen":true}'
