# shellcheck shell=sh disable=SC2154 # frames.sh, host.sh, units.sh, api.sh and redact.sh come before this script
# Survey a kubeadm node. Read-only; omits whatever is unreadable. A distribution may define more_facts, which prints
# extra NAME=VALUE lines.
#
# etcd's arguments contain no secrets, but its environment may, such as a root password. Report only these variables.
etcd_names='NAME|DATA_DIR|CONFIG_FILE|(ADVERTISE|LISTEN)_CLIENT_URLS|(PEER_)?(CERT|KEY|TRUSTED_CA)_FILE|CLIENT_CERT_AUTH'
etcd_names="$etcd_names|INITIAL_ADVERTISE_PEER_URLS|QUOTA_BACKEND_BYTES|WAL_DIR|LISTEN_CLIENT_HTTP_URLS"
KUBELET_FILES='file /var/lib/kubelet/kubeadm-flags.env
file /etc/default/kubelet
file /etc/sysconfig/kubelet'

about() {
	about_host
	echo "static_pod_path=$manifests"
	echo "kubelet_config=$kubelet_config"
	echo "kubelet_drop_ins=$drop_ins"
	printf boot_units=
	boot_units
	echo
}

boot_units() { # print the units of kubelet and the container runtimes that are enabled
	last_within 5 systemctl list-unit-files --no-legend kubelet.service containerd.service crio.service docker.service \
		cri-docker.service 2>/dev/null | awk '$2 == "enabled" { sub(/\.service$/, "", $1); printf "%s ", $1 }'
}

static_pod_path() { # FILE...: set $manifests; the last setting wins
	manifests=$(sed -n "s/^[^#]*staticPodPath[\"']\{0,1\}[[:space:]]*:[[:space:]]*[\"']\{0,1\}\([^\"',[:space:]}]*\).*/\1/p" "$@" 2>/dev/null)
	manifests=${manifests##*"$LINE"}
}

pod_files() { # like kubelet, skip hidden files and ignore extensions
	set --
	for file in "$root$manifests"/*; do [ ! -f "$file" ] || set -- "$@" "$file"; done
	[ $# -eq 0 ] || find -L "$@" -size -65537c -exec grep -slE \
		"name[\"']? *:[[:space:]]*[\"']?(etcd|kube-(apiserver|controller-manager|scheduler))[\"']?([[:space:],}]|\$)" {} + |
		head -n 10
}

settings() { # print the manifests, and the other files that a restore may edit. Run it in a subshell
	IFS=$LINE
	set --
	for file in "$root$manifests"/*; do
		case $LINE$pods$LINE in *"$LINE$file$LINE"*) ;; *) set -- "$@" "$file" ;; esac
	done
	set -- label=pod "$@" label=kubeconfig "$root"/etc/kubernetes/*.conf label=kubelet "$root${drop_ins:-/nowhere}"/*.conf label=options
	set -f
	named=$LINE
	for line in $members $KUBELET_FILES; do
		case $named in *"$LINE$line$LINE"*) continue ;; esac
		case $line in "file /"*) named=$named$line$LINE && set -- "$@" "$root${line#file }" ;; esac
	done
	# shellcheck disable=SC2086 # split into paths on purpose
	redact label=kubelet "$root$kubelet_config" shows=flags label=manifest $pods
	report_settings "$@"
}

members() { # report all processes named etcd: static pods, host processes and unrelated workloads
	number=0
	for process in $etcds; do
		[ $number -lt 8 ] || break
		pod=no
		! is_in_pod "$process" || pod=yes
		cwd=$(readlink "$process/cwd") words=$(arguments "$process")
		variables=$(tr '\n\0' '?\n' 2>/dev/null <"$process/environ" | grep -E "^ETCD_($etcd_names)=")
		text_section "etcd $number" "container=$(container_of "$process")${LINE}pod=$pod${LINE}cwd=$cwd${LINE}unit=$(unit_of "$process")"
		text_section "etcd $number argv" "$words"
		text_section "etcd $number env" "$variables"
		find_config_file "$words" "$variables"
		case $config in /* | '') ;; *) config=$cwd/$config ;; esac
		[ -n "$config" ] && head -c 65536 "$process/root$config" 2>/dev/null | section "etcd $number config"
		number=$((number + 1))
	done
}

service_names() { # print the units that may run etcd, and kubelet's
	names=$(
		for process in $etcds; do is_in_pod "$process" || unit_of "$process"; done
		for folder in $unit_folders; do
			for file in "$root$folder"/etcd*.service; do [ ! -f "$file" ] || echo "${file##*/}"; done
		done
	)
	[ -z "$names" ] || printf '%s\n' "$names" | sort -u | head -n 8
	echo kubelet.service
}

services() {
	for unit in $(service_names); do
		first_unit_file "$unit" >/dev/null || continue
		settings=$(read_unit "$unit" "ETCD_($etcd_names)" 2>/dev/null)
		config=""
		case $settings in *config-file* | *ETCD_CONFIG_FILE=*)
			find_config_file "$(printf '%s\n' "$settings" | sed -n 's/^arg //p')" "$(printf '%s\n' "$settings" | sed -n 's/^env //p')"
			;;
		esac
		text_section "unit $unit" "$(
			printf '%s\n' "$settings"
			! is_enabled "$unit" || echo "enabled yes"
			[ -z "$config" ] || echo "file $config"
			[ -z "$config" ] || ! grep -qs '^initial-advertise-peer-urls:' "$root$config" || echo "peers $config"
		)"
		[ -z "$config" ] || head -c 65536 "$root$config" 2>/dev/null | section "unit $unit config"
	done
}

find_config_file() { # ARGUMENTS VARIABLES: set $config to the path of etcd's configuration file
	with_lines "$1" find_flag config-file
	[ -n "$value" ] || with_lines "$2" first_after ETCD_CONFIG_FILE=
	config=$value
}

etcd_is_down() { # the API server then accepts connections but never responds, which would delay every restore
	[ -e "$root$manifests/etcd.yaml" ] || return 1
	[ -n "$etcds" ] || return 0
	metrics=$(sed -n 's|^[^#]*--listen-metrics-urls=\(http://127\.0\.0\.1:[0-9]*\).*|\1|p' "$root$manifests/etcd.yaml")
	[ -n "$metrics" ] && curl -q -s -m 1 --noproxy '*' "$metrics/metrics" 2>/dev/null | grep -qx 'etcd_server_has_leader 0'
}

kubeadm_config() { # get the ConfigMap from the API server, if it is up; --raw writes no discovery cache to $HOME
	config=$root/etc/kubernetes/admin.conf patience=5s
	[ -z "$is_down" ] || patience=1s
	[ -r "$config" ] && command -v kubectl >/dev/null && last_within 8 kubectl --kubeconfig "$config" --request-timeout=$patience \
		get --raw /api/v1/namespaces/kube-system/configmaps/kubeadm-config 2>/dev/null
}

read_pods() { # FILE...: set $pod_text to the manifests, and $api_text to the API server's
	pod_text="" api_text=""
	for file in "$@"; do
		read_file "$file"
		pod_text=$pod_text$content
		case $content in *--etcd-servers*) api_text=$api_text$content ;; esac
	done
}

api_flag() { # NAME TEXT: set $value to its first value in the text
	with_lines "$2" first_after "--$1="
	value=${value%%[]\"\',[:space:]]*}
}

api_rejection() { # print why the node's API server does not accept an administrator, if it is up and does not
	[ -n "$(processes kube-apiserver)" ] && [ -z "$is_down" ] || return 0
	api_flag advertise-address "$api_text"
	case $value in '') return ;; *:*) address="[$value]" ;; *) address=$value ;; esac
	api_flag secure-port "$api_text" && api_url=https://$address:${value:-6443}
	# shellcheck disable=SC2034 # used by api.sh
	{
		api_flag client-ca-file "$api_text" && api_ca=$root$value
		api_flag kubelet-client-certificate "$api_text" && api_cert=$root$value
		api_flag kubelet-client-key "$api_text" && api_key=$root$value
	}
	hold_identity admin.conf
	set -- -H 'Content-Type: application/json' -d '{"spec":{"resourceAttributes":{"verb":"*","group":"*","resource":"*"}}}' \
		"$api_url/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
	lacks_permission "$@" || return 0
	case $(curl_as admin.conf -m 3 "$@") in
	'') echo missing ;;
	*201 | *403) echo forbidden ;;
	*) echo invalid ;;
	esac
}

public_keys() { # print those of the certificate authority, and that of the key which signs tokens. Run it in a subshell
	export SSL_CERT_FILE=/dev/null # or openssl loads the system's authorities at every start
	api_flag root-ca-file "$pod_text"
	read_file "$root${value:-/etc/kubernetes/pki/ca.crt}"
	for number in 1 2 3 4; do
		case $content in *'BEGIN CERTIFICATE'*) content=${content#*BEGIN CERTIFICATE} ;; *) break ;; esac
		printf '%s\n' "-----BEGIN CERTIFICATE$content" | openssl x509 -noout -pubkey
	done
	echo "signing key"
	api_flag service-account-signing-key-file "$pod_text"
	openssl pkey -pubout -passin pass: -in "$root${value:-/etc/kubernetes/pki/sa.key}" </dev/null
}

referenced_paths() { # print every path that appears in flags, environments and configuration files
	grep -ohE "(^|[[:space:]\"'=,])/[^][[:space:]\"',}\\]+" "$@"
}

paths() { # MANIFEST...: print the referenced paths that exist, directly or under a hostPath mount
	named=$(printf '%s\n' "$members" "$cluster" | referenced_paths "$@" -)
	mounted=$(grep -ohE "path[\"']? *:[[:space:]]*[\"']?/[^\"'[:space:],}]+" /dev/null "$@")
	# shellcheck disable=SC2086 # split into paths on purpose; none has a space
	{
		printf '%s\n' /etc/kubernetes/pki "$manifests" "$kubelet_config" "$drop_ins"
		printf '%s\n' /var/lib/kubelet/kubeadm-flags.env /var/lib/kubelet/instance-config.yaml \
			/etc/default/kubelet /etc/sysconfig/kubelet /etc/kubernetes/kubeadm-config.yaml
		for file in "$root"/etc/kubernetes/*.conf; do echo "${file#"$root"}"; done
		printf '%s\n' "$client_files"
		for path in $named; do
			path=/${path#*/}
			echo "$path"
			case $path in *.crt | *.pem)
				printf '%s\n' "${path%/*}/healthcheck-client.crt" "${path%/*}/healthcheck-client.key"
				printf '%s\n' "${path%/*}" "${path%.*}.key" "${path%.*}-key.pem"
				;;
			esac
			rest=$path
			while case $rest in */*) true ;; *) false ;; esac do
				rest=${rest#*/}
				for host in $mounted; do
					case $host in */*) host=/${host#*/} ;; *) continue ;; esac
					[ -z "$rest" ] || [ ! -e "$root$host/$rest" ] || echo "$host/$rest"
				done
			done
		done
	} | sort -u | while IFS= read -r path; do kind_of "$path"; done
}

kubelet=$(processes kubelet) etcds=$(processes etcd)
[ -z "$kubelet" ] || kubelet=$(arguments "${kubelet%%"$LINE"*}")
with_lines "$kubelet" find_flag config && kubelet_config=${value:-/var/lib/kubelet/config.yaml}
# shellcheck disable=SC2034 # used by host.sh
with_lines "$kubelet" find_flag kubeconfig && kubeconfig=${value:-/etc/kubernetes/kubelet.conf}
with_lines "$kubelet" find_flag config-dir && drop_ins=$value
with_lines "$kubelet" find_flag pod-manifest-path && manifests=$value
client_files=$(kubelet_client 2>/dev/null)
[ -n "$manifests" ] || static_pod_path "$root$kubelet_config" "$root${drop_ins:-/nowhere}"/*.conf
[ -n "$manifests" ] || manifests=/etc/kubernetes/manifests
manifests=${manifests%/}
pods=$(pod_files 2>/dev/null)
with_lines "$pods" read_pods
is_down=""
! etcd_is_down || is_down=1

local_sections() {
	text_section about "$(about 2>/dev/null)"
	text_section tools "$(tools)"
	text_section kubelet "$(kubelet_flags)"
	text_section kubelet-client "$client_files"
	text_section kubelet-certificate "$(kubelet_certificate 2>/dev/null)"
}

all_sections() {
	local_sections & # while the API server is asked; nothing else prints until it has ended
	cluster=$(kubeadm_config)
	members=$(members && services && echo .)
	files=$(settings && echo .)
	wait
	printf '%s' "${members%.}" "${files%.}"
	printf '%s\n' "$cluster" | redact label=kubeadm-config -
	text_section api-rejection "$(api_rejection 2>/dev/null)"
	! command -v more_facts >/dev/null || more_facts | section more
	there=$(with_lines "$pods" paths 2>/dev/null)
	text_section paths "$there"
	text_section disks "$(disks)"
	text_section inventory "$(inventory; public_keys 2>/dev/null)"
	text_section expiries "$(expiries)"
	text_section key-service "$(key_service 2>/dev/null)"
	echo .
}

pack_text holdfast-survey-1 "$(all_sections)"
