# shellcheck shell=sh
# Extract public certificates, and nothing else, from files. Load after common.sh and before a bundle script.
true # library: credentials

certificates() { # PATHS
	with_lines "$(find "$@" -type f \( -name '*.crt' -o -name '*.pem' -o -name '*.conf' \) | sort -u)" public_certificates
}
