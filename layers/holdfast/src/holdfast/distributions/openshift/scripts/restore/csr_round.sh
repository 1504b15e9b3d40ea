# shellcheck shell=sh disable=SC2020,SC2030,SC2031,SC2034,SC2154 # the caller sets the variables; comma is local to subshells
# Run one round of kubelet CSR approval: approve the given requests, then report a page of pending ones with the related
# nodes and Machines. Makes no decisions.
# Variables: signers (space-separated), awaited (node names), limit_s. These apply only after the first round: approve
# (lines of "NAME UID"), after (the previous page's last name), pause_s (how long to wait for a change first),
# until_ready (1 to also stop waiting once all nodes are ready).
: "${approve:=}" "${after:=}" "${pause_s:=0}" "${until_ready:=1}" "${page_size:=32}" "${page_bytes:=12000}"
approved="" gone="" open=""
need gzip base64

retry_or_fail() { # COMMAND...: retry until the API responds
	wait_for "$@" || stopped_by openshift_api_silent "oc failed while processing certificate requests" "$output"
}

# An attacker can inject lines into oc's output: request names may contain anything but a slash, and a kubelet controls
# its node's fields. The genuine line is always present too, so a line is trusted only if no other has the same name.
# Otherwise that object is queried on its own.

list_requests() { # set $rows to NAME|UID|SIGNER|CONDITIONS, and $requests to the names of the pending requests
	output=$(output_of ask_oc get csr -o jsonpath='{range .items[*]}{.metadata.name}{"|"}{.metadata.uid}{"|"}{.spec.signerName}{"|"}{.status.conditions[*].type}{"\n"}{end}') || return 1
	rows=$output
	requests=$(printf '%s\n' "$rows" | awk -F '|' -v signers=" $signers " '
		NF == 4 && $1 ~ /^[a-z0-9][a-z0-9.-]*$/ && length($1) < 254 && $4 == "" &&
			($3 == "" || index(signers, " " $3 " ")) { print $1 }' | sort -u)
}

classify_approvals() { # sort the requests in $approve into approved, open and gone, by name and uid
	list_requests || return 1
	sorted=$({
		printf '%s\n' "$approve" | sed '/^$/d; s/^/wanted|/; s/ /|/'
		printf '%s\n' "$rows"
	} | awk -F '|' '
		$1 == "wanted" && NF == 3 { uid[$2] = $3; next }
		$1 in uid { rows[$1]++; same[$1] = NF == 4 && $2 == uid[$1]; state[$1] = $4 }
		END { for (name in uid) {
			if (rows[name] > 1) what = "doubtful"
			else if (!same[name]) what = "gone"
			else what = state[name] == "" ? "open" : index(" " state[name] " ", " Approved ") ? "approved" : "gone"
			print what, name, uid[name]
		} }' | sort | sed '/^doubtful /!s/ [^ ]*$//')
	for name in $(printf '%s\n' "$sorted" | sed -n 's/^doubtful \([^ ]*\) .*/\1/p'); do
		uid=$(printf '%s\n' "$sorted" | sed -n "s/^doubtful $name //p")
		output=$(output_of ask_oc get csr "$name" --ignore-not-found -o jsonpath='{.metadata.uid}{"|"}{.status.conditions[*].type}') || return 1
		case $output in "$uid|") what=open ;; "$uid|"*Approved*) what=approved ;; *) what=gone ;; esac
		sorted="$sorted
$what $name"
	done
	approved=$(printf '%s\n' "$sorted" | sed -n 's/^approved //p')
	open=$(printf '%s\n' "$sorted" | sed -n 's/^open //p')
	gone=$(printf '%s\n' "$sorted" | sed -n 's/^gone //p')
}

approve_all() { # only requests whose uid is unchanged
	classify_approvals || return 1
	[ -n "$open" ] || return 0
	# shellcheck disable=SC2086 # split into words on purpose
	refused=$(ask_oc adm certificate approve $open 2>&1)
	classify_approvals || return 1
	output=$refused
	[ -z "$open" ]
}

list_nodes() { # set nodes (one NAME|READY|ADDRESSES line per node), and two lists of names: doubtful, not_ready
	output=$(output_of ask_oc get nodes -o name) || return 1
	names=$output
	output=$(output_of ask_oc get nodes -o jsonpath='{range .items[*]}{.metadata.name}{"|"}{.status.conditions[?(@.type=="Ready")].status}{"|"}{.status.addresses[*].address}{"\n"}{end}') || return 1
	nodes=$({
		printf '%s\n' "$names"
		printf '%s\n' "$output"
	} | awk -F '|' '
		NF == 1 && sub(/^node\//, "") { known[$0]; next }
		$1 in known { count[$1]++; line[$1] = NF == 3 ? $0 : $1 "||" }
		END { for (name in known) print count[name] == 1 && line[name] != name "||" ? line[name] : name "||" }')
	doubtful=$(printf '%s\n' "$nodes" | sed -n 's/||$//p')
	claims=$output
	not_ready=$({
		printf '%s\n' "$nodes" | awk -F '|' '$1 != "" && $2 != "True" { print $1 }'
		for each in $awaited; do printf '%s\n' "$names" | grep -qxF "node/$each" || echo "$each"; done
	} | sort -u)
}

list_machines() { # set machines (NODE|ADDRESSES lines), and has_machines (false without the Machine API)
	has_machines=true
	output=$(output_of ask_oc get "$MACHINE_KIND" -n openshift-machine-api -o jsonpath='{range .items[*]}{.status.nodeRef.name}{"|"}{.status.addresses[*].address}{"\n"}{end}') || case $output in
	*"doesn't have a resource type"*) output="" has_machines=false ;;
	*) return 1 ;;
	esac
	machines=$output
}

changed() { # whether there is a new request or, with until_ready, all nodes are ready
	list_requests && list_nodes || return 1
	[ -n "$not_ready" ] || [ "$until_ready" = 0 ] || return 0
	printf '%s\n' "$requests" | grep -v '^$' | grep -qvxF -e "$before"
}

fetch_page() { # COUNT: set page (names), json and packed, skipping deleted requests
	page=$(printf '%s\n' "$requests" | awk -v after="$after" -v count="$1" '$0 "" > after "" && ++number <= count')
	json="" packed=""
	[ -n "$page" ] || return 0
	# shellcheck disable=SC2086 # split into words on purpose
	json=$(output_of ask_oc get csr $page --ignore-not-found -o json) || {
		output=$json
		return 1
	}
	packed=$(printf '%s' "$json" | gzip -9 | base64 | tr -d '\n')
}

subject_names() { # print the text after "system:node:" in each request in $json
	printf '%s' "$json" | tr ',{}' '\n\n\n' | sed -n 's/.*"request": *"\([A-Za-z0-9+/=]*\)".*/\1/p' | while read -r request; do
		printf '%s\n' "$request" | base64 -d 2>/dev/null | sed '/-----/d' | base64 -d 2>/dev/null | tr -c 'a-z0-9.:-' '\n' |
			sed -n 's/^.*system:node:\([a-z0-9].*\)/\1/p' | head -n 1
	done
}

referenced_nodes() { # print the nodes that the page may refer to; the DER byte after a name may look like part of it
	subject_names | awk '
		NR == FNR { split($0, field, "|"); known[field[1]]; next }
		$0 in known { print }
		{ shorter = substr($0, 1, length($0) - 1) }
		shorter in known { print shorter }' "$1" - | sort -u
}

json_strings() { # print lines or words as JSON strings
	printf '%s\n' "$1" | tr ' ' '\n' | sed '/^$/d' | while IFS= read -r word; do
		printf '%s"%s"' "$comma" "$(as_json "$word")"
		comma=,
	done
}

query_node() { # NAME: set row from a separate query, which other nodes cannot forge
	output=$(output_of ask_oc get node "$1" --ignore-not-found -o jsonpath='{.status.conditions[?(@.type=="Ready")].status}{"\n"}{.status.addresses[*].address}') || return 1
	row="$1|$(printf '%s\n' "$output" | head -n 1 | tr '|' ' ')|$(printf '%s\n' "$output" | tail -n +2 | tr '|\n' '  ')"
}

node_as_json() { # set fields to $row as JSON
	fields=${row#*|}
	fields="{\"name\":\"${row%%|*}\",\"ready\":\"$(as_json "${fields%%|*}")\",\"addresses\":[$(comma="" && json_strings "$(printf '%s\n' "${fields#*|}" | tr ' ' '\n' | head -n 24)")]}"
}

shared_addresses() { # ROWS: print the rows' addresses that another node also has, in any notation; * if more than 50
	printf '%s\n' "$1" >work/asking
	printf '%s\n' "$claims" | awk -F '|' '
		# Normalize IPv4 and IPv6 addresses to eight groups.
		function normalize(text,    halves, left, right, quad, parts, before, after, at, groups) {
			text = tolower(text)
			if (text ~ /^[0-9]+[.][0-9]+[.][0-9]+[.][0-9]+$/) text = "::ffff:" text
			if (text !~ /^[0-9a-f:.]*:[0-9a-f:.]*$/) return text
			if (match(text, /[0-9]+[.][0-9]+[.][0-9]+[.][0-9]+$/)) {
				split(substr(text, RSTART), quad, "[.]")
				text = substr(text, 1, RSTART - 1) sprintf("%x:%x", quad[1] * 256 + quad[2], quad[3] * 256 + quad[4])
			}
			parts = split(text, halves, "::")
			before = split(halves[1], left, ":")
			after = parts > 1 ? split(halves[2], right, ":") : 0
			groups = ""
			for (at = 1; at <= before; at++) groups = groups ":" trim_zeros(left[at])
			for (at = before + after; parts > 1 && at < 8; at++) groups = groups ":0"
			for (at = 1; at <= after; at++) groups = groups ":" trim_zeros(right[at])
			return groups
		}
		function trim_zeros(group) {
			sub(/^0+/, "", group)
			return group == "" ? "0" : group
		}
		NR == FNR {
			count = split($3, address, " ")
			for (number = 1; number <= count && number <= 24; number++) {
				form = normalize(address[number])
				if (!((form, $1) in claimed)) { claimed[form, $1]; claimant_count[form]++ }
				written[form] = written[form] " " address[number]
			}
			next
		}
		{ count = split(substr($0, length($1) + 1), address, "[| ]+")
		for (number = 1; number <= count; number++) {
			form = normalize(address[number])
			if (claimant_count[form] > ((form, $1) in claimed ? 1 : 0)) shared[form]
		} }
		END {
			for (form in shared) total++
			if (total > 50) print "*"
			else for (form in shared) print written[form]
		}' work/asking -
}

machines_as_json() { # NAMES: print the Machines of these nodes, and those that have no node yet
	printf '%s\n' "$machines" | awk -F '|' -v page_nodes=" $(printf '%s' "$1" | tr '\n' ' ') " '
		NF == 2 && $1 != "" && index(page_nodes, " " $1 " ")
		NF == 2 && $1 == "" { waiting[++count] = $0 }
		END { for (number = 1; number <= count; number++) print waiting[number] }' | head -n 60 | while IFS='|' read -r machine_node addresses; do
		printf '%s{"node":"%s","addresses":[%s]}' "$comma" "$(as_json "$machine_node")" "$(comma="" && json_strings "$addresses")"
		comma=,
	done
}

[ -z "$approve" ] || retry_or_fail approve_all
retry_or_fail list_requests
retry_or_fail list_nodes
if [ "$pause_s" -gt 0 ]; then
	before=$requests
	(limit_s=$pause_s && wait_for changed)
	retry_or_fail list_requests
	retry_or_fail list_nodes
fi
retry_or_fail list_machines
count=$page_size too_large=""
retry_or_fail fetch_page "$count"
while [ "${#packed}" -gt "$page_bytes" ]; do
	if [ "$count" -eq 1 ]; then
		too_large=$page packed=""
		break
	fi
	count=$((count / 2))
	retry_or_fail fetch_page "$count"
done
mkdir -p work
printf '%s\n' "$nodes" >work/nodes
page_nodes=$([ -z "$packed" ] || referenced_nodes work/nodes | head -n 64)
nodes_json="" reported_rows=""
for each in $page_nodes; do
	row=$(printf '%s\n' "$nodes" | awk -F '|' -v name="$each" '$1 == name')
	if printf '%s\n' "$doubtful" | grep -qxF "$each"; then retry_or_fail query_node "$each"; fi
	node_as_json
	reported_rows="${reported_rows}$row
"
	nodes_json="$nodes_json${nodes_json:+,}$fields"
done
last=$(printf '%s\n' "$page" | tail -n 1)
left=$(printf '%s\n' "$requests" | awk -v last="$last" '$0 != "" && $0 "" > last ""' | wc -l)
[ $((left)) -gt 0 ] || last=""
comma=""
fields="\"now\":$(date +%s),\"approved\":[$(json_strings "$approved")],\"gone\":[$(json_strings "$gone")]"
fields="$fields,\"packed\":\"$packed\",\"too_large\":[$(json_strings "$too_large")],\"next\":\"$last\",\"left\":$((left))"
fields="$fields,\"nodes\":[$nodes_json],\"shared\":[$(json_strings "$(shared_addresses "$reported_rows")")]"
[ "$has_machines" = false ] || fields="$fields,\"machines\":[$(machines_as_json "$page_nodes")]"
fields="$fields,\"not_ready\":[$(json_strings "$(printf '%s\n' "$not_ready" | head -n 30)")]"
result "{$fields,\"not_ready_count\":$(printf '%s\n' "$not_ready" | grep -c .)}"
