# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# If the API's address has changed, update this machine's kubeconfigs and restart kubelet. Its pods keep running.
# Variables: successors, former, api_address.
true # library: addresses
folder=${root:-}/etc/kubernetes warnings=""
needs_restart=$folder/.holdfast-restart # outlives an attempt that is interrupted between the edit and the restart
for name in kubelet bootstrap-kubelet admin super-admin; do
	file=$(readlink -f "$folder/$name.conf")
	server=$(kubeconfig_field "$file" server 2>/dev/null)
	new=$(current_server "$server")
	if [ -z "$server" ] || [ "$new" = "$server" ]; then continue; fi
	if is_other_cluster "$file" "$new"; then
		warn "$(uname -n): $file still has $server, because it does not trust the certificate at $new"
		continue
	fi
	[ $name != kubelet ] || : >"$needs_restart"
	set_server "$file" "$server" "$new"
done
if [ -e "$needs_restart" ]; then
	systemctl try-restart kubelet </dev/null >&2 || warn "$(uname -n): kubelet did not restart: journalctl -u kubelet"
	rm -f "$needs_restart"
fi
name_leftovers_on_host "$folder"/*.conf
result "{\"warnings\":[$warnings]}"
