# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Report what a restore needs to know about a node. Read-only. Needs common.sh.
# Variables: manifests, data_dir, etcd_image, how (container, host), etcd_name, certificates (lines of paths),
# encryption_config (a path, or empty). If the survey found etcd's systemd unit, etcd_unit is its name. With
# probes_health, the report includes that of health.sh, which has further variables. skips_tool leaves etcd's image
# unopened, which saves most of the time. former_urls (words) are where the machines in a backup were. pods
# (lines "CONTAINER MANIFEST") and unread (lines of manifests) are from the survey. named_files (lines) are the paths
# whose absence is reported. wal_folder is set if the survey found the write-ahead log outside data_dir.
manifests=${manifests:-/etc/kubernetes/manifests} # if empty, we would read every file in /, even a swap file
[ -z "${is_rehearsal:-}" ] || image_dir=$PWD/image # a backup asks, while a restore may be using the usual folder
true # library: authorities
pods() { # "CONTAINER MANIFEST"...
	comma=""
	for each in "$@"; do
		[ -s "${each#* }" ] || continue
		printf '%s{"container":"%s","path":"' "$comma" "${each%% *}"
		as_json "${each#* }"
		printf '"}'
		comma=,
	done
}
json_strings() { # TEXT...: print them, separated by commas
	separator=""
	for each in "$@"; do
		printf '%s"' "$separator"
		as_json "$each"
		printf '"'
		separator=,
	done
}
as_json_strings() { # print the lines of standard input as JSON strings
	while IFS= read -r each; do [ -z "$each" ] || set -- "$@" "$each"; done
	json_strings "$@"
}
absent_files() { # PATH...: print those that do not exist as JSON strings
	for each in "$@"; do
		shift
		[ -e "$each" ] || set -- "$@" "$each"
	done
	json_strings "$@"
}
as_expiries() { # print the lines "NAME notAfter=DATE" of standard input as ["NAME",UNIX_SECONDS], separated by commas
	awk '{
		name = $0; sub(/ ?notAfter=[^=]*$/, "", name); gsub(/[^ -~]/, " ", name); gsub(/["\\]/, "\\\\&", name)
		sub(/.*notAfter=/, ""); split($3, time, ":")
		if (!(month = index("JanFebMarAprMayJunJulAugSepOctNovDec", $1))) next
		month = (month + 2) / 3; year = $4
		if (month < 3) { year--; month += 12 }
		days = 365 * year + int(year / 4) - int(year / 100) + int(year / 400) + int((153 * (month - 3) + 2) / 5) + $2 - 719469
		printf "%s[\"%s\",%.0f]", (count++ ? "," : ""), name, days * 86400 + time[1] * 3600 + time[2] * 60 + time[3]
	}'
}
expiries() { # PATH...
	[ $# -eq 0 ] || end_dates "$@" | as_expiries
}
served_certificates() { # print ["URL",EXPIRY] for each of former_urls at which a TLS server responds
	set -f # an IPv6 address looks like a pattern
	for url in $former_urls; do
		address=${url#*://}
		{
			export SSL_CERT_FILE=/dev/null
			at=$(timeout 2 openssl s_client -connect "${address%/}" </dev/null | openssl x509 -noout -enddate)
			[ -z "$at" ] || printf '%s %s\n' "$url" "$at"
		} 2>/dev/null &
	done | as_expiries
}
is_from_cluster_api() { # its bootstrap commands end by writing to /run/cluster-api
	[ -d /run/cluster-api ] || grep -qs /run/cluster-api /var/lib/cloud/instance/scripts/runcmd
}
tool_names() {
	for each in curl zstd gzip openssl tar systemctl crictl ctr docker podman flock etcdctl etcdutl kubectl; do
		! command -v $each >/dev/null || set -- "$@" $each
	done
	json_strings "$@"
}
unfinished() {
	for folder in "${manifests%/*}"/holdfast-*; do
		[ ! -e "$folder" ] || [ -z "$(find "$folder" -maxdepth 1 -type f 2>/dev/null)" ] || set -- "$@" "${folder##*/holdfast-}"
	done
	json_strings "$@"
}
etcd_settings() { # print etcd's startup settings; omits most of the process's environment, which may hold secrets
	if [ "$how" = container ]; then
		cat "$manifests"/*
		return
	fi
	grep -slx etcd /proc/[0-9]*/comm | while IFS= read -r process; do
		process=${process%/comm}
		! grep -q kubepods "$process/cgroup" || continue
		tr '\0' ' ' <"$process/cmdline"
		tr '\0' '\n' <"$process/environ" | grep -E '^ETCD_(WAL_DIR|CONFIG_FILE)='
	done
	[ -n "$found_unit" ] || return
	systemctl cat "$found_unit"
	systemctl cat "$found_unit" | sed -n 's/^EnvironmentFile=-\{0,1\}//p' | while IFS= read -r file; do cat "$file"; done
}
path_of() { # FLAG|VARIABLE: print the path that the settings on standard input assign to either name
	awk -v names="$1" '
		/^[ \t]*#/ { next }
		{ text = text " " $0 }
		END {
			if (match(text, "(" names ")[]\"\047, =:-]*(value)?[]\"\047, =:]*/[^]\"\047, }]+")) {
				found = substr(text, RSTART, RLENGTH)
				print substr(found, index(found, "/"))
			}
		}'
}
wal_dir() { # print the WAL directory if it is outside the data directory
	text=$(etcd_settings 2>/dev/null)
	case $text in *config-file* | *ETCD_CONFIG_FILE* | *wal-dir* | *ETCD_WAL_DIR*) ;; *) [ -L "$data_dir/member/wal" ] || return 0 ;; esac
	config=$(printf '%s\n' "$text" | path_of 'config-file|ETCD_CONFIG_FILE')
	{
		[ ! -L "$data_dir/member/wal" ] || echo "--wal-dir=$(readlink "$data_dir/member/wal")"
		printf '%s\n' "$text"
		[ "$how" = container ] || [ ! -f "$config" ] || cat "$config"
	} | path_of 'wal-dir|ETCD_WAL_DIR' | grep -vxF -- "$data_dir/member/wal"
}
comma=""
[ -z "${former_urls:-}" ] || served_certificates >./served &
[ -z "${probes_health:-}" ] || start_probes
found_unit=""
[ "$how" != host ] || ! systemctl cat "${etcd_unit:=etcd.service}" >/dev/null 2>&1 || found_unit=$etcd_unit
data_exists=false
[ ! -d "$data_dir/member" ] || data_exists=true
db_size=$(stat -Lc %s "$data_dir/member/snap/db" 2>/dev/null) || db_size=0
wal_size=0
: "${wal_folder:=$data_dir/member/wal}"
for size in $(stat -Lc %s "$wal_folder"/*.wal 2>/dev/null); do wal_size=$((wal_size + size)); done
wal_sum=""
if [ -n "${sums_wal:-}" ] && [ "${wal_size:-0}" != 0 ]; then
	for newest_wal in "$wal_folder"/*.wal; do :; done
	{ wal_sum=$(cksum <"$newest_wal") || wal_sum=$(sha256sum <"$newest_wal"); } 2>/dev/null
	wal_sum=${wal_sum%% *}
fi
existing_dir=$(data_dir_target)
while [ ! -d "$existing_dir" ]; do existing_dir=$(dirname "$existing_dir"); done
tool_version="" tool_bumps=false
if [ -z "${skips_tool:-}" ] && find_tool && bumps; then tool_bumps=true; fi
kubelet=false
! grep -qslx kubelet /proc/[0-9]*/comm || kubelet=true
health=null
[ -z "${only_peers:-}" ] || health=$(report_peers)
[ -z "${probes_health:-}" ] || finish_probes
wait
more=""
[ ! -s ./served ] || more=",\"served\":[$(cat ./served)]"
! is_from_cluster_api || more="$more,\"from_cluster_api\":true"
absent=$(with_lines "${named_files:-}" absent_files)
[ -z "$absent" ] || more="$more,\"absent\":[$absent]"
keys=""
[ -z "$encryption_config" ] || [ ! -f "$encryption_config" ] || keys=$(encryption_keys "$encryption_config")
find_space "$existing_dir"
report() {
	printf '{"pods":['
	with_lines "${pods:-}" pods
	printf '],"unit":"%s","data_exists":%s,"db_size":%s,"data_free":%s,' "$found_unit" $data_exists "$db_size" "$free"
	printf '"etcd_tool":"%s","tool_bumps":%s,"kubelet":%s,"tools":[' "${tool_version#* }" $tool_bumps $kubelet
	tool_names
	printf '],"certificates":['
	with_lines "$certificates" expiries
	printf '],"encryption_keys":[%s],"unfinished":[' "$keys"
	unfinished
	printf '],"unread":['
	with_lines "${unread:-}" json_strings
	printf '],"wal_dir":"'
	as_json "$(wal_dir)"
	printf '","wal_size":%s,"wal_sum":"%s","health":%s%s}' "$wal_size" "$wal_sum" "$health" "$more"
}
result "$(report)"
