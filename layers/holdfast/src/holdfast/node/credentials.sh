# shellcheck shell=sh
# Read a kubeconfig on the node, for the programs that need its private key.

# A key's level is its column, or its depth in braces. In each list, the nth name belongs to the nth body, whichever of
# the two comes first.
kubeconfig_field() { # FILE NAME: print the field of the current context's cluster or user; without one, the first
	awk -v wanted="$2" '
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
			if (key == wanted && first == "") first = word
			key = anchor = ""
		}
		NR == 1 { sub(/^[^ -~]+/, "") }
		{
			for (rest = $0; match(rest, /"[^"]*" *:?|\047[^\047]*\047:?|#.*|[{}]|[^][ \t\r{},"\047][^ \t\r{},]*( +:)?/); ) {
				word = substr(rest, RSTART, RLENGTH); column = length($0) - length(rest) + RSTART
				rest = substr(rest, RSTART + RLENGTH)
				depth += (word == "{") - (word == "}")
				if (word ~ /^&/) anchor = "*" substr(word, 2)
				if (word ~ /^([-{}]$|[#&!>|])/) continue
				is_key = sub(/ *:$/, "", word)
				gsub(/^["\047]|["\047] *$/, "", word)
				if (is_key) { key = word; read_key(depth ? -depth : column) } else if (key != "") read_value()
			}
		}
		END {
			context = number["contexts", value["current-context", 0, "current-context"]]
			kind = wanted ~ /^client-/ ? "user" : "cluster"
			found = context ? value[kind "s", number[kind "s", value["contexts", context, kind]], wanted] : first
			if (found != "") print found
		}' "$1"
}
