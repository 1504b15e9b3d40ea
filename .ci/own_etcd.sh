#!/usr/bin/env bash
# Back up, capture and drill a local etcd with the `holdfast`, `etcd`, `etcdctl` and `etcdutl` on PATH. It also runs on
# macOS, so it uses neither GNU's options nor a newer bash than 3.2.
# usage: own_etcd.sh
set -euo pipefail
work=$(mktemp -d) started="" url=https://127.0.0.1:23790
# shellcheck disable=SC2086 # the ids of processes
trap 'kill $started; wait; rm -rf "$work"' EXIT
cd "$work"
export HOLDFAST_DATA=$work/data

wait_until() { # COMMAND...
	for _ in $(seq 120); do
		"$@" >/dev/null 2>&1 && return
		sleep 1
	done
	"$@"
}

write() { # NAME: prints the revision
	printf '{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "%s"}}' "$1" |
		etcdctl --endpoints "$url" --cacert cert.pem --cert cert.pem --key key.pem put "/registry/namespaces/$1" -w json |
		sed 's/.*"revision":\([0-9]*\).*/\1/'
}

is_captured() { # REVISION
	holdfast timeline local --limit 0 -o json | grep -E "\"last_revision\": ?$1(,|$)"
}

printf '%s\n' '[req]' 'distinguished_name = name' '[name]' '[own]' 'basicConstraints = CA:TRUE' 'subjectAltName = IP:127.0.0.1' >openssl.conf
openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=etcd -config openssl.conf -extensions own -keyout key.pem -out cert.pem 2>/dev/null
etcd --data-dir etcd --listen-client-urls "$url" --advertise-client-urls "$url" --listen-peer-urls http://127.0.0.1:23800 \
	--cert-file cert.pem --key-file key.pem --trusted-ca-file cert.pem --client-cert-auth 2>etcd.log &
started=$!
wait_until write kube-system

cert=$(awk '{printf "%s\\n", $0}' cert.pem) key=$(awk '{printf "%s\\n", $0}' key.pem)
printf '{"ca": "%s", "cert": "%s", "key": "%s"}' "$cert" "$cert" "$key" | holdfast credentials put local
holdfast cluster apply -f - <<END
id: local
driver: other
transport: {kind: etcd, endpoints: ["$url"], credentials: holdfast/local/etcd}
continuous: {every: 10s}
drill: false
END
holdfast backup run local --wait
holdfast drill run local --wait
holdfast scheduler &
started="$started $!"
wait_until is_captured "$(write later)"
wait_until is_captured "$(write last)"
