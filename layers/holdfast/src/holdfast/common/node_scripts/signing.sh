# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Issue certificates with the authorities in an unpacked bundle.
# Variables: tree, work (a private folder), authorities (paths), days.
true # library: tree
key_of() { # CERTIFICATE: print the path of its key, as kubeadm or Kubespray names it, or its own if it has the key
	grep -ls 'PRIVATE KEY' "$(in_tree "${1%.*}.key")" "$(in_tree "${1%.*}-key.pem")" "$(in_tree "$1")" | head -n 1 | grep .
}
embedded() { # FIELD: decode it in the kubeconfig $file
	kubeconfig_field "$file" "$1" | openssl base64 -d -A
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
sign_request() { # ISSUER-HASH: write $work/new.pem from $work/request and $work/extensions; sets $output on failure
	output="the backup has no key of its certificate authority"
	for authority in $authorities; do
		key=$(key_of "$authority") || continue
		rm -f "$work"/authority.* # while an authority is rotated, its file has the old and the new one
		awk -v to="$work/authority." '/BEGIN CERTIFICATE/ { count++ } count { print >(to count) }' "$(in_tree "$authority")"
		for candidate in "$work"/authority.*; do
			[ "$(openssl x509 -noout -subject_hash -in "$candidate" 2>/dev/null)" = "$1" ] || continue
			output=$(openssl x509 -req -in "$work/request" -extfile "$work/extensions" -CA "$candidate" -CAkey "$key" \
				-passin pass: -sha256 -days "$days" -set_serial "0x$(openssl rand -hex 16)" -out "$work/new.pem" 2>&1 </dev/null &&
				openssl verify -partial_chain -CAfile "$candidate" "$work/new.pem" 2>&1) && return
		done
	done
	return 1
}
