# shellcheck shell=sh disable=SC2016 # $ belongs to awk
# Read kubeconfigs and certificates on the node. One call reads many fields or files.

# A key's level is its column, or its depth in braces. In each list, the nth name belongs to the nth body, whichever of
# the two comes first. field() returns that of the current context's cluster or user; without one, the first.
KUBECONFIG_READER='
	function read_key(level) {
		if (top == "") top = level
		if (level == top) { list = key; entry = ""; names = bodies = 0 } else if (entry == "") entry = level
		is_name = level == entry && key == "name"
		if (level == entry && key "s" == list) bodies++
	}
	function read_value() {
		if (word in anchored) word = anchored[word]
		if (anchor != "") anchored[anchor] = word
		if (is_name) number[list, word] = ++names
		else if (!((list, bodies, key) in value)) value[list, bodies, key] = word
		if (first[key] == "") first[key] = word
		key = anchor = ""
	}
	function read_kubeconfig(file, line, count) {
		split("", anchored); split("", number); split("", value); split("", first)
		top = key = anchor = ""; depth = 0
		while ((getline line <file) > 0) {
			if (!count++) sub(/^[^ -~]+/, "", line)
			for (rest = line; match(rest, /"[^"]*" *:?|\047[^\047]*\047:?|#.*|[{}]|[^][ \t\r{},"\047][^ \t\r{},]*( +:)?/); ) {
				word = substr(rest, RSTART, RLENGTH); column = length(line) - length(rest) + RSTART
				rest = substr(rest, RSTART + RLENGTH)
				depth += (word == "{") - (word == "}")
				if (word ~ /^&/) anchor = "*" substr(word, 2)
				if (word ~ /^([-{}]$|[#&!>|])/) continue
				is_key = sub(/ *:$/, "", word)
				gsub(/^["\047]|["\047] *$/, "", word)
				if (is_key) { key = word; read_key(depth ? -depth : column) } else if (key != "") read_value()
			}
		}
		close(file)
	}
	function field(name, context, kind) {
		context = number["contexts", value["current-context", 0, "current-context"]]
		kind = name ~ /^client-/ ? "user" : "cluster"
		return context ? value[kind "s", number[kind "s", value["contexts", context, kind]], name] : first[name]
	}
	function decoded(text, at, digit, bits, unit, out) { # base64, whose result is text
		for (at = 1; at <= length(text); at++) {
			digit = index("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/", substr(text, at, 1))
			if (!digit) break
			bits = bits * 64 + digit - 1; unit = at % 4 == 2 ? 16 : at % 4 == 3 ? 4 : 1
			if (at % 4 != 1) { out = out sprintf("%c", int(bits / unit)); bits %= unit }
		}
		return out
	}
	function text_of(file, line, out) {
		while ((getline line <file) > 0) out = out line "\n"
		close(file)
		return out
	}'

kubeconfig_field() { # FILE NAMES: print the fields that it has
	awk -v wanted="$2" "$KUBECONFIG_READER"'
		BEGIN {
			read_kubeconfig(ARGV[1])
			for (at = 1; at <= split(wanted, asked, " "); at++) if (field(asked[at]) != "") print field(asked[at])
		}' "$1"
}

# Print the files' certificates, or a kubeconfig's embedded client certificate, after a line "# PATH" for each file. Only
# complete blocks that contain nothing but base64 are printed.
public_certificates() { # FILE...
	for operand in "$@"; do
		shift
		[ ! -f "$operand" ] || set -- "$@" "$operand"
	done
	awk "$KUBECONFIG_READER"'
		function print_blocks(file, text, lines, count, at, block, found) {
			sub(/^[^ -~]+/, "", text)
			count = split(text, lines, /[ \t\r]*\n/)
			for (at = 1; at <= count; at++) {
				if (lines[at] == "-----BEGIN CERTIFICATE-----") block = lines[at] "\n"
				else if (block != "" && lines[at] ~ /^[A-Za-z0-9+\/=]+$/) block = block lines[at] "\n"
				else {
					if (block != "" && lines[at] == "-----END CERTIFICATE-----") print (found++ ? "" : "# " file "\n") block lines[at]
					block = ""
				}
			}
		}
		BEGIN {
			for (position = 1; position < ARGC; position++) {
				is_pem = ARGV[position] ~ /\.(crt|pem)$/
				if (!is_pem) read_kubeconfig(ARGV[position])
				embedded = is_pem ? "" : decoded(field("client-certificate-data"))
				print_blocks(ARGV[position], embedded != "" ? embedded : text_of(ARGV[position]))
			}
		}' "$@"
}
