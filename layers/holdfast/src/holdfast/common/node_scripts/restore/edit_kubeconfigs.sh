# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Point this machine's kubeconfigs to the API's new address, and restart kubelet if it runs. Its pods keep running.
# The API works by now, so a file that is not as planned causes only a warning. A failed write fails the step.
# Variables: edits, servers (words PATH=URL), former.
true # library: edits
true # library: leftovers
folder=${root:-}/etc/kubernetes warnings=""
needs_restart=$folder/.holdfast-restart # outlives an attempt that is interrupted between the edit and the restart
apply_edit() {
	file=$(readlink -f "${root:-}$path") server=${servers#*"$path="}
	server=${server%% *}
	if ! has_digest "$file" "$before"; then
		has_digest "$file" "$after" || warn "$(uname -n): $path changed during the run. Set its server to $server, and restart kubelet"
	elif is_other_cluster "$file" "$server"; then
		warn "$(uname -n): $path still has the old address, because it does not trust the certificate at $server"
	else
		[ "${path##*/}" != kubelet.conf ] || : >"$needs_restart"
		rewrite "$file" spliced "$file" "$splices"
	fi
}
each_edit apply_edit
if [ -e "$needs_restart" ]; then
	systemctl try-restart kubelet </dev/null >&2 || warn "$(uname -n): kubelet did not restart: journalctl -u kubelet"
	rm -f "$needs_restart"
fi
name_leftovers_on_host "$folder"/*.conf
result "{\"warnings\":[$warnings]}"
