# shellcheck shell=sh
# Send one request to the API server. Read the body from stdin; print the response, then a line with the HTTP status.
#
# Arguments: kubeconfig, method, path, content type. Exits with 110 if the kubeconfig is unusable, otherwise with curl's
# exit code. Needs credentials.sh.
set -u
umask 077
kubeconfig=$1 method=$2 path=$3 type=$4

[ -r "$kubeconfig" ] || exit 110
keys=$(mktemp -d /run/holdfast-api.XXXXXX 2>/dev/null || mktemp -d) || exit 1
trap 'rm -rf "$keys"' EXIT
trap 'exit 1' HUP INT PIPE TERM
for name in certificate-authority client-certificate client-key; do
	kubeconfig_field "$kubeconfig" "$name-data" | base64 -d >"$keys/$name"
	[ -s "$keys/$name" ] || exit 110
done
server=$(kubeconfig_field "$kubeconfig" server)

set --
[ "$method" = GET ] || set -- --header "Content-Type: $type" --data-binary @-
curl -q --silent --show-error --globoff --noproxy '*' --connect-timeout 5 --max-time 40 --user-agent holdfast \
	--cacert "$keys/certificate-authority" --cert "$keys/client-certificate" --key "$keys/client-key" \
	--request "$method" --header 'Accept: application/json' --write-out '\n%{http_code}' "$@" "${server%/}$path"
