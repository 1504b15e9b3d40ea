# shellcheck shell=sh disable=SC2015,SC2034,SC2154 # the caller sets the variables
# Give a machine its own keys and certificates. Needs edits.sh, signing.sh and leftovers.sh.
# Variables: those of restore/issue_keys.sh.
issue() { # WHAT SUBJECT ISSUER-HASH: write $work/new.key, of the same type as that of $work/old.pem, and $work/new.pem
	description=$(openssl x509 -noout -text -in "$work/old.pem" 2>&1)
	curve=$(printf '%s\n' "$description" | sed -n 's/.*ASN1 OID: *//p')
	bits=$(printf '%s\n' "$description" | sed -n 's/.*Public.Key: (\([0-9]\{4,\}\) bit.*/\1/p')
	printf '[req]\ndistinguished_name=name\n[name]\n' >"$work/request.cnf"
	output=$({
		if [ -n "$curve" ]; then openssl ecparam -genkey -noout -name "$curve"; else openssl genrsa "${bits:-2048}"; fi >"$work/new.key" &&
			openssl req -new -utf8 -config "$work/request.cnf" -key "$work/new.key" -subj "$2" -out "$work/request"
	} 2>&1 </dev/null) || stopped_by restore_tool_failed "creating a key for $1" "$output"
	sign_request "$3" || stopped_by ca_key_missing "cannot issue $1" "$output"
}
subject() { # print that of $work/old.pem, with this machine's name
	openssl x509 -noout -subject -nameopt sep_multiline,sname,utf8 -in "$work/old.pem" |
		awk -v old="CN=$old_name" -v new="CN=$node_name" 'sub(/^ +/, "") { gsub(/[\/+]/, "\\\\&"); printf "/%s", ($0 == old ? new : $0) }'
}
with_own_names() { # HOST: filter the extensions, so that they name this machine and HOST, and no old machine
	awk -v own="$own" -v former="$former" -v added="$node_name $1" '
		function add(name) { if (!seen[name]++) list = list "," name }
		!sub(/^subjectAltName=/, "") { print; next }
		{ count = split($0, names, / *, */) }
		END {
			for (at = split(own, pairs, " "); at; at--) { split(pairs[at], pair, "="); former = former " " pair[1]; added = added " " pair[2] }
			for (at = 1; at <= count; at++) {
				host = substr(names[at], index(names[at], ":") + 1)
				if (host == "kubernetes" || !index(" " former " ", " " host " ")) add(names[at])
			}
			for (at = split(added, hosts, " "); at; at--) add((hosts[at] ~ /:|^[0-9.]+$/ ? "IP:" : "DNS:") hosts[at])
			print "subjectAltName=" substr(list, 2)
		}'
}
reissue() { # CERTIFICATE KEY [HOST]
	certificate=$(in_tree "$1") private_key=$(in_tree "$2")
	[ -f "$private_key" ] && cp "$certificate" "$work/old.pem" ||
		give_up restore_layout_unsupported "the secrets bundle lacks $1 or its key $2"
	extensions | with_own_names "${3:-}" >"$work/extensions"
	issue "$1" "$(subject)" "$(openssl x509 -noout -issuer_hash -in "$work/old.pem")"
	awk '/BEGIN/ { is_chain = /CERTIFICATE/ && count++ } is_chain' "$work/old.pem" >>"$work/new.pem"
	if [ "$private_key" = "$certificate" ]; then cat "$work/new.key" >>"$work/new.pem"; fi
	rewrite "$private_key" cat "$work/new.key"
	rewrite "$certificate" cat "$work/new.pem"
}
issue_kubelet_pair() { # OLD-CERTIFICATE FOLDER: for the kubeconfig $file. Store it where kubelet rotates it, as kubeadm does
	named=$1 folder=$2
	if [ -n "$named" ]; then cat "$(in_tree "$named")"; else embedded client-certificate-data; fi >"$work/old.pem" 2>/dev/null
	issuer=$(openssl x509 -noout -issuer_hash -in "$work/old.pem" 2>/dev/null) ||
		issuer=$(embedded certificate-authority-data | openssl x509 -noout -subject_hash)
	printf '%s\n' keyUsage=critical,digitalSignature,keyEncipherment extendedKeyUsage=clientAuth \
		basicConstraints=critical,CA:FALSE authorityKeyIdentifier=keyid >"$work/extensions"
	issue "kubelet's certificate" "/O=system:nodes/CN=system:node:$node_name" "$issuer"
	for path in $kubelet_files; do rm -f "$(in_tree "${path%/*}")/${path##*/}"; done
	place=$(in_tree "$folder") dated=kubelet-client-$(date +%Y-%m-%d-%H-%M-%S).pem
	(umask 022 && mkdir -p "$place") && cat "$work/new.pem" "$work/new.key" >"$place/$dated" &&
		ln -sf "$folder/$dated" "$place/kubelet-client-current.pem" || give_up restore_disk_full "cannot write to $place"
}
adapt_once() { # run the caller's adapt_bundle on a copy, so that each attempt starts from the same files
	umask 077
	keep_dir
	bundle=$keep/files
	tree=$bundle/adapted work=$bundle/work days=365 warnings=""
	export SSL_CERT_FILE=/dev/null # or openssl loads the system's authorities at every start
	if [ ! -f "$bundle/report" ]; then
		[ -d "$bundle/tree" ] || give_up restore_bundle_missing "$bundle does not exist"
		output=$({ rm -rf "$tree" "$work" && mkdir "$work" && cp -a "$bundle/tree" "$tree"; } 2>&1) ||
			stopped_by restore_tool_failed "copying $bundle/tree" "$output"
		adapt_bundle
		for path in $borrowed_keys; do rm -f "$(in_tree "$path")"; done
		name_leftovers "$tree" "$tree"
		name_leftovers_on_host
		printf '{"warnings":[%s]}\n' "$warnings" >"$work/report" || give_up restore_disk_full "cannot write to $work"
		sync
		move "$work/report" "$bundle/report"
	fi
	if [ -d "$tree" ]; then
		rm -rf "$bundle/tree" "$work"
		move "$tree" "$bundle/tree"
	fi
	result "$(cat "$bundle/report")"
}
