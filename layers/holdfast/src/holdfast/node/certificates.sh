# shellcheck shell=sh
# Extract public certificates, and nothing else, from files. Load after common.sh and before a bundle script.
true # library: credentials

only_certificates() { # print only complete blocks that contain nothing but base64
	awk '
		{ sub(/\r$/, "") }
		/^-----BEGIN CERTIFICATE-----$/ { block = $0 "\n"; next }
		block != "" && /^-----END CERTIFICATE-----$/ { printf "%s%s\n", block, $0; block = ""; next }
		block != "" && /^[A-Za-z0-9+\/=]+$/ { block = block $0 "\n"; next }
		{ block = "" }
	'
}

certificates() { # PATHS
	find "$@" -type f \( -name '*.crt' -o -name '*.pem' -o -name '*.conf' \) | sort -u | while IFS= read -r path; do
		case $path in
		*.conf) kubeconfig_field "$path" client-certificate-data | from_base64 2>/dev/null | only_certificates >work/found ;;
		*) only_certificates <"$path" >work/found ;;
		esac
		[ ! -s work/found ] || { printf '# %s\n' "$path" && cat work/found; }
	done
}
