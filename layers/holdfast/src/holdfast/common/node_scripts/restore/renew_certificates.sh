# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Sign certificates in the unpacked bundle again. Their keys, names and extensions stay. Only $keep/files is changed.
# Variables: keep, data_dir, paths (lines: PEM files, and kubeconfigs that end in .conf), authorities (lines), days.
keep_dir
tree=$keep/files/tree work=$keep/files/renewal files=0
[ -d "$tree" ] || give_up restore_bundle_missing "$keep/files does not exist"
(umask 077 && mkdir -p "$work") || give_up restore_disk_full "cannot create $work"
true # library: signing
sign_again() { # write $work/new.pem from $work/old.pem, which has the certificate and its key
	output=$(openssl x509 -x509toreq -in "$work/old.pem" -signkey "$work/old.pem" -passin pass: -out "$work/request" 2>&1) || return
	extensions >"$work/extensions"
	sign_request "$(openssl x509 -noout -issuer_hash -in "$work/old.pem")"
}
renewed() { # print $file with the new certificate in place of its first one, which a key and a chain may follow
	awk -v new="$work/new.pem" -v old="$old_data" -v data="$(openssl base64 -A <"$work/new.pem")" '
		old != "" { while (at = index($0, old)) $0 = substr($0, 1, at - 1) data substr($0, at + length(old)) }
		!is_done && /^-----BEGIN CERTIFICATE/ { is_done = is_old = 1; while ((getline line <new) > 0) print line }
		!is_old { print }
		/^-----END CERTIFICATE/ { is_old = 0 }' "$file"
}
for path in $paths; do # a survey reports no path with a blank
	file=$tree$path old_data=""
	case $path in *.conf) # in a move, kubelet's no longer embeds a certificate
		old_data=$(kubeconfig_field "$file" client-certificate-data) && [ -z "$old_data" ] && continue ;;
	esac
	files=$((files + 1))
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
