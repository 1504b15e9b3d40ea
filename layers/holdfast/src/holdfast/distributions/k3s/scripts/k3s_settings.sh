# shellcheck shell=sh disable=SC2016,SC2154 # $ belongs to awk; the caller sets the variables
# Read a K3s or RKE2 server's settings with the server's own precedence: service arguments, then config.yaml and
# config.yaml.d, then the environment.
# Needs k3s_yaml.sh and k3s_service.sh.
#
# Variables: product, root (where the node's file system is, "" for /), unit (the name of its service).

# Print "NAME=VALUE" for the settings that Holdfast uses. Secrets are printed as "set". "file" names a file that the
# server needs to start.
_report='
	function report(name, value) {
		sub(/\+$/, "", name)
		if (name in long) name = long[name]
		if (name ~ /^(token|token-file|datastore-endpoint)$/) {
			if (name == "token-file" && value ~ /^\/[ -~]*$/) print source "file=" value
			if (value != "") value = "set"
		} else if (name == "server") {
			sub(/^https?:\/\/[^\/]*@/, "https://", value)
			if (match(value, /^https?:\/\/[][A-Za-z0-9.:_-]+/)) value = substr(value, 1, RLENGTH)
			else if (value != "") value = "?"
		} else if (name ~ /^(cluster-init|disable-etcd|etcd-disable-snapshots|protect-kernel-defaults)$/) {
			value = tolower(value) ~ /^(1|t|true|y|yes|on)$/ ? "true" : "false"
		} else if (name ~ /^(config|data-dir|etcd-snapshot-dir)$/) {
			if (value !~ /^(\/[ -~]*)?$/) return
		} else if (name ~ /^(node-external-ip|advertise-address|profile)$/) {
			if (value !~ /^[-A-Za-z0-9.:,]*$/) value = "?"
		} else if (name ~ /^(https-listen|supervisor)-port$/) {
			if (value !~ /^[1-9][0-9]*$/) return
		} else if (name == "etcd-snapshot-schedule-cron") {
			if (value !~ /^[-A-Za-z0-9 *\/,@?#=]*$/) return
		} else return
		print source name "=" value
	}
	BEGIN { long["c"] = "config"; long["d"] = "data-dir"; long["s"] = "server"; long["t"] = "token" }
'

service_files() { # print the unit file, then its drop-ins sorted by name; for duplicates, the first folder wins
	folders="$root/etc $root/run $root/usr/local/lib $root/usr/lib $root/lib"
	for folder in $folders; do
		[ ! -f "$folder/systemd/system/$unit.service" ] || { echo "$folder/systemd/system/$unit.service" && break; }
	done
	for folder in $folders; do
		for each in "$folder/systemd/system/$unit.service.d"/*.conf; do [ ! -f "$each" ] || echo "$each"; done
	done | awk -F / '!seen[$NF]++ { print $NF "\t" $0 }' | sort | cut -f 2-
}

config_files() { # FILE: print the paths of FILE and its drop-ins, in the order that the server reads them
	for each in "$root$1" "$root$1.d"/*; do
		case $each in *.[yY][aA][mM][lL] | *.[yY][mM][lL] | "$root$1") [ ! -f "$each" ] || echo "$each" ;; esac
	done
}

file_settings() { # FILE: print the settings in FILE and its drop-ins
	config_files "$1" | while IFS= read -r each; do awk "$_report$_yaml" "$each"; done
}

config_file() { # SERVICE-SETTINGS: print the config file's path; for this setting, the environment wins over the flag
	{ printf '%s\n' "$1" | sed -n 's/^env config=//p' && printf '%s\n' "$1" | sed -n 's/^arg config=//p'; } | grep . | head -n 1 |
		grep . || echo "/etc/rancher/$product/config.yaml"
}

# [ENVIRONMENT]: print "NAME=VALUE" lines; the last one for a name wins. ENVIRONMENT is a file in /proc.
settings() {
	files=$(service_files)
	given=$(
		IFS='
'
		set -f
		# shellcheck disable=SC2086 # one per line
		tr '\0\n' '\n ' <"${1:-/dev/null}" | awk -v root="$root" -v unit="$unit" -v product="$product" "$_report$_service" $files
	)
	config=$(config_file "$given")
	printf '%s\n' "$given" | sed -n 's/^env //p'
	file_settings "$config"
	printf '%s\n' "$given" | sed -n 's/^arg //p'
	echo "config=$config"
}

# Print the paths that occur in the files on standard input, except in comments and as the value of a setting for a log.
# Any setting may name a file, also inside kube-apiserver-arg and its like, so this does not go by their names.
paths_in() {
	while IFS= read -r each; do [ ! -f "$root$each" ] || { head -c 65536 "$root$each" && echo; }; done |
		sed -e 's/^#.*//' -e 's/[[:space:]]#.*//' | tr -s "\"'=:, \t\r[]{}\\\\" '[\n*]' |
		awk '/^\/[!-~]+$/ && before !~ /(^|-)log(-path|-file)?$/ { print } { before = $0 }' | sort -u
}

named_files() { # print the files that those on standard input name, except what belongs to the host itself
	paths_in | while IFS= read -r each; do
		case $each in
		/dev/* | /proc/* | /sys/* | /run/* | /var/run/* | /var/log/* | *.log | */bin/* | */sbin/* | */../* | *//*) ;;
		/etc/resolv.conf | /etc/hosts | /etc/hostname | /etc/machine-id | /etc/localtime | /etc/passwd | /etc/group) ;;
		/etc/ssl/certs/ca-* | /etc/ssl/ca-bundle.pem | /etc/pki/tls/certs/ca-bundle* | /etc/pki/ca-trust/*) ;;
		*) [ -z "$(find -L "$root$each" -prune -type f -size -16384 2>/dev/null)" ] || echo "$each" ;; # under 8 MiB
		esac
	done
}

setting() { # NAME, with settings on standard input
	sed -n "s/^$1=//p" | tail -n 1
}
