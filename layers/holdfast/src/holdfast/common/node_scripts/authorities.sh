# shellcheck shell=sh
# Find when certificates expire. Needs lines.sh and credentials.sh.

# While an authority is rotated, its file has the old and the new one, in either order. So the last authority to expire
# counts, or else the file's first certificate.
end_dates() { # FILE...: print "PATH notAfter=DATE" for each that has a certificate
	command -v openssl >/dev/null || return 0
	blocks=$(public_certificates "$@")
	[ -n "$blocks" ] || return 0
	# Without SSL_CERT_FILE, openssl would spend most of its time loading the system's authorities.
	printf '%s\n' "$blocks" | SSL_CERT_FILE=/dev/null openssl crl2pkcs7 -nocrl -certfile /dev/stdin 2>/dev/null |
		SSL_CERT_FILE=/dev/null openssl pkcs7 -print_certs -text -noout 2>/dev/null | with_lines "$blocks" dates_of_files && return
	# One damaged certificate fails the whole call.
	[ $# -lt 2 ] || for each_file in "$@"; do end_dates "$each_file"; done
}

dates_of_files() { # LINE...: those of public_certificates. Standard input has openssl's text for each certificate
	names=""
	for each_line in "$@"; do
		case $each_line in "# "*) name=$each_line ;; -----END*) names=$names$name$LINE ;; esac
	done
	NAMES=$names awk -v root="${root:-}" '
		/^ *Not After *: / {
			sub(/^[^:]*: /, ""); date[++count] = $0
			order[count] = sprintf("%s%02d%02d%s", $4, index("JanFebMarAprMayJunJulAugSepOctNovDec", $1), $2, $3)
		}
		/^ *CA:TRUE/ { is_authority[count] = 1 }
		END {
			if (count != split(ENVIRON["NAMES"], names, "\n") - 1) exit 1
			for (at = 1; at <= count; at++) {
				if (names[at] != names[at - 1]) first = last = at
				if (is_authority[first] && order[at] > order[last]) last = at
				if (names[at] != names[at + 1]) print substr(names[at], length(root) + 3) " notAfter=" date[last]
			}
		}'
}
