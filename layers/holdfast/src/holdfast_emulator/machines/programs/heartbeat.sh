# shellcheck shell=sh disable=SC2154 # the script appended to this one sets api, api_ca, api_cert, api_key and ip
# The kubelet's node registration and heartbeat. The entry point is the function `renew`.

api_request() { # METHOD PATH, with the object on stdin: prints the HTTP status
	curl -s -o /dev/null -w '%{http_code}' --max-time 3 --cacert "$api_ca" \
		--cert "$api_cert" --key "$api_key" -H 'Content-Type: application/json' \
		-X "$1" --data-binary @- "$api$2"
}

lease() {
	cat <<-END
		{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
		"metadata": {"name": "$node", "namespace": "kube-node-lease"},
		"spec": {"holderIdentity": "$node", "leaseDurationSeconds": 40, "renewTime": "$(date -u +%Y-%m-%dT%H:%M:%S.%6NZ)"}}
	END
}

node_object() {
	cat <<-END
		{"apiVersion": "v1", "kind": "Node",
		"metadata": {"name": "$node", "labels": {"node-role.kubernetes.io/control-plane": ""}},
		"status": {"addresses": [{"type": "InternalIP", "address": "$ip"}], "nodeInfo": {"kubeletVersion": "v1.20.2"}}}
	END
}

store() { # OBJECT COLLECTION: replaces or creates the object; prints the HTTP status
	status=$($1 | api_request PUT "$2/$node")
	[ "$status" != 404 ] || status=$($1 | api_request POST "$2")
	echo "$status"
}

renew() { # renews the lease for as long as this kubelet runs
	node=$(uname -n) node_status="" beats=0
	while kill -0 $$ 2>/dev/null; do
		if [ "$node_status" != 200 ]; then
			node_status=$(store node_object /api/v1/nodes)
			[ "$node_status" != 200 ] || node_status=$(node_object | api_request PUT "/api/v1/nodes/$node/status")
		fi
		[ "$node_status" = 000 ] || # the API server is down
			[ "$(store lease /apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases)" = 200 ] || node_status=""
		if [ "$node_status" != 200 ]; then
			beats=0 && sleep 2
		elif [ $((beats += 1)) -le 8 ]; then # send the first heartbeats quickly, because a restore waits for them
			sleep 2
		else
			sleep 10
		fi
	done
}
