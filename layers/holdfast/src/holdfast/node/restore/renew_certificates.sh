# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Sign certificates in the unpacked bundle again. Their keys, names and extensions stay. Only $keep/files is changed.
# Variables: keep, data_dir, paths (lines: PEM files, and kubeconfigs that end in .conf), authorities (lines), days.
keep_dir
tree=$keep/files/tree work=$keep/files/renewal files=0
[ -d "$tree" ] || give_up restore_bundle_missing "$keep/files does not exist"
(umask 077 && mkdir -p "$work") || give_up restore_disk_full "cannot create $work"
key_of() { # CERTIFICATE: print the path of its key, as kubeadm or Kubespray names it, or its own if it has the key
	grep -ls 'PRIVATE KEY' "$tree${1%.*}.key" "$tree${1%.*}-key.pem" "$tree$1" | head -n 1 | grep .
}
embedded() { # FIELD: decode the first such field of the kubeconfig $file
	sed -n "s/^[-[:space:]]*$1:[[:space:]]*//p" "$file" | head -n 1 | tr -d "\"'\r " | openssl base64 -d -A
}
extensions() { # print those of $work/old.pem as a configuration file, because OpenSSL before 3.0 cannot copy them
	openssl x509 -noout -text -in "$work/old.pem" | awk '
		function is(title, setting) { if (index($0, "X509v3 " title ":")) name = setting "=" ($NF == "critical" ? "critical," : "") }
		{ gsub(/IP Address:/, "IP:") }
		/^, / { printf "%s", $0; next } # OpenSSL 1.1 ends the line after an IPv6 address
		name != "" { sub(/^ */, ""); printf "\n%s%s", name, $0; name = ""; next }
		{ is("Key Usage", "keyUsage"); is("Extended Key Usage", "extendedKeyUsage") }
		{ is("Basic Constraints", "basicConstraints"); is("Subject Alternative Name", "subjectAltName") }
		END { print "\nauthorityKeyIdentifier=keyid" }'
}
sign_again() { # write $work/new.pem from $work/old.pem, which has the certificate and its key
	output=$(openssl x509 -x509toreq -in "$work/old.pem" -signkey "$work/old.pem" -passin pass: -out "$work/request" 2>&1) || return
	issuer=$(openssl x509 -noout -issuer_hash -in "$work/old.pem") output="the backup has no key of its certificate authority"
	extensions >"$work/extensions"
	for authority in $authorities; do
		[ "$(openssl x509 -noout -subject_hash -in "$tree$authority" 2>/dev/null)" = "$issuer" ] || continue
		key=$(key_of "$authority") || continue
		output=$(openssl x509 -req -in "$work/request" -extfile "$work/extensions" -CA "$tree$authority" -CAkey "$key" \
			-passin pass: -sha256 -days "$days" -set_serial "0x$(openssl rand -hex 16)" -out "$work/new.pem" 2>&1 </dev/null &&
			openssl verify -partial_chain -CAfile "$tree$authority" "$work/new.pem" 2>&1) && return
	done
	return 1
}
renewed() { # print $file with the new certificate in place of its first one, which a key and a chain may follow
	awk -v new="$work/new.pem" -v data="$(openssl base64 -A <"$work/new.pem")" '
		!is_done && sub(/client-certificate-data:.*/, "client-certificate-data: " data) { is_done = 1 }
		!is_done && /^-----BEGIN CERTIFICATE/ { is_done = is_old = 1; while ((getline line <new) > 0) print line }
		!is_old { print }
		/^-----END CERTIFICATE/ { is_old = 0 }' "$file"
}
for path in $paths; do # a survey reports no path with a blank
	file=$tree$path files=$((files + 1))
	case $path in
	*.conf) embedded client-certificate-data && echo && embedded client-key-data ;;
	*) cat "$file" && echo && cat "$(key_of "$path" || echo /dev/null)" ;;
	esac >"$work/old.pem"
	sign_again || stopped_by certificate_expires "cannot renew $path" "$output"
	{ cp -p "$file" "$work/file" && renewed >"$work/file"; } || give_up restore_disk_full "cannot write to $work"
	move "$work/file" "$file"
done
rm -rf "$work"
result "{\"files\":$files}"
