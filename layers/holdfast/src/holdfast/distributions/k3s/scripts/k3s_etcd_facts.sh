# shellcheck shell=sh disable=SC2034,SC2154 # variables are shared with the caller
# Report this server's etcd member and cluster in the format of node_scripts/etcd_facts.sh. Needs frames.sh and
# functions/k3s.sh. Variables: data, http_url, wal_folder.
true # library: key_count

ask() { # NAME PATH [BODY]
	answer=$(shift && etcd_http "$@" 2>said </dev/null)
	code=$?
	# Match etcdctl's output, which is a list with one entry per endpoint.
	[ "$1:$code" != status:0 ] || answer="[{\"Status\":$answer}]"
	[ "$1:$code" != hash:0 ] || answer="[{\"HashKV\":$answer}]"
	echo $code | section "$1 code"
	printf '%s\n' "$answer" | head -c 65536 | section "$1 out"
	tail -c 3000 said | section "$1 err"
	rm -f said
}

count_keys() {
	tls=$data/server/tls/etcd
	if counted=$(metered_key_count "$status" "$(etcd_url)" "$tls/server-ca.crt" "$tls/client.crt" "$tls/client.key"); then
		echo 0 | section "keys code"
		printf '%s\n' "$counted" | section "keys out"
	else
		ask keys kv/range '{"key":"AA==","range_end":"AA==","count_only":true,"serializable":true}'
	fi
}

list_landmarks() {
	encoded() { printf '%s' "$1" | base64 | tr -d '\n'; }
	for folder in daemonsets/kube-system deployments/kube-system statefulsets/kube-system namespaces \
		apiextensions.k8s.io/customresourcedefinitions minions clusterrolebindings; do
		range="\"key\":\"$(encoded "/registry/$folder/")\",\"range_end\":\"$(encoded "/registry/${folder}0")\""
		found=$(etcd_http kv/range "{$range,\"limit\":1000,\"keys_only\":true,\"serializable\":true}" 2>/dev/null </dev/null) || return
		keys=$(printf '%s\n' "$found" | tr '{,' '\n' | sed -n 's/^ *"key": *"\([^"]*\)".*/\1/p' | base64 -d) || return
		printf '%s\n' "$folder $keys ." | sed "s|/registry/$folder/| |g"
		newest=$(printf '%s\n' "$found" | tr '{,' '\n' | awk -F '"' '$2 == "key" { key = $4 } $2 == "create_revision" { print $4, key }' |
			sort -nr | head -n 10 | while read -r created key; do printf '%s=%s ' "$(printf '%s' "$key" | base64 -d)" "$created"; done)
		printf '%s\n' "created $folder $newest." | sed "s|/registry/$folder/||g"
		[ $folder = namespaces ] || continue
		found=$(etcd_http kv/range "{$range,\"limit\":1000,\"serializable\":true}" 2>/dev/null </dev/null) || continue
		# Cg== is a line break. In protobuf, the phase follows the bytes 10 and 11.
		names=$(printf '%s\n' "$found" | tr '{,' '\n' | awk -F '"' '$2 == "key" || $2 == "value" { print $4; print "Cg==" }' |
			base64 -d | tr '\013' '#' | LC_ALL=C tr -cd '[:print:]\n' |
			awk -F / '/^\/registry\/namespaces\// { name = $4 } /^#Terminating/ { printf "%s ", name }')
		echo "terminating $names."
	done
}

{
	echo | section problem
	if [ -n "${hash_revision:-}" ]; then
		ask hash maintenance/hashkv "{\"revision\":\"$hash_revision\"}"
		exit 0
	fi
	ask status maintenance/status
	status=$answer
	if [ $code -eq 0 ]; then
		ask members cluster/member/list
		ask alarms maintenance/alarm
		(cd "${wal_folder:-/nonexistent}" && stat -c '%Y %n' -- *.wal) 2>/dev/null | tail -n 12 | section wal
		if [ -n "${contents:-}" ]; then # in base64: all keys, /registry/secrets/, /registry/namespaces/kube-system
			query_timeout_s=5
			count_keys
			ask secrets kv/range \
				'{"key":"L3JlZ2lzdHJ5L3NlY3JldHMv","range_end":"L3JlZ2lzdHJ5L3NlY3JldHMw","count_only":true,"serializable":true}'
			ask namespace kv/range '{"key":"L3JlZ2lzdHJ5L25hbWVzcGFjZXMva3ViZS1zeXN0ZW0=","serializable":true}'
			[ -z "${landmarks:-}" ] || list_landmarks | head -c 20000 | section landmarks
		fi
	fi
} | pack holdfast-etcd-1
