# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Create a test object through the API server, watch for it, and delete it.
# Variables: api_url, api_ca, api_cert, api_key, run, limit_s.
all=/api/v1/namespaces/kube-system/configmaps
object="{\"kind\":\"ConfigMap\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"holdfast-restore\"},\"data\":{\"run\":\"$run\"}}"
write_configmap() {
	output=$(ask_api DELETE "$all/holdfast-restore" 2>&1)
	try_api GET "$all?limit=1" || return 1
	before=$(printf '%s' "$output" | sed 's/"items".*//' | sed -n 's/.*"resourceVersion": *"\([0-9]*\)".*/\1/p')
	try_api POST "$all" "$object"
}
watch_sees_write() {
	try_api GET "$all?watch=1&fieldSelector=metadata.name%3Dholdfast-restore&resourceVersion=$before&timeoutSeconds=2"
	case $output in *'"ADDED"'*"$run"*) ;; *) return 1 ;; esac
}
reaches_admission() { # a policy may deny the object, or a webhook's pods be on a dead worker: no fault of the restore
	write_configmap && return
	denier=$(printf '%s\n' "$output" | sed -En -e 's/.*(calling|admission) webhook \\*"([A-Za-z0-9._-]+).*/the admission webhook \2/p' \
		-e "s/.*[Pp]olicy '([A-Za-z0-9._-]+)'.*denied request.*/the admission policy \\1/p" \
		-e 's/.*exceeded quota: ([A-Za-z0-9._-]+).*/the quota \1/p' | head -n 1)
	[ -n "$denier" ]
}
denier=""
wait_for reaches_admission || stopped_by api_write_failed "writing a ConfigMap" "$output"
if [ -n "$denier" ]; then
	warning="$denier rejected a test write to kube-system, so writes and watches were not checked"
	result "{\"wrote\":false,\"seen\":false,\"warnings\":[\"$warning\"]}"
	exit 0
fi
wait_for watch_sees_write || stopped_by api_watch_silent "watching ConfigMaps from revision $before" "$output"
try_api DELETE "$all/holdfast-restore" || stopped_by api_write_failed "removing the ConfigMap" "$output"
result '{"wrote":true,"seen":true}'
