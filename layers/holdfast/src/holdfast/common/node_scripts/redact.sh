# shellcheck shell=sh disable=SC2016 # $ belongs to awk
# The one filter through which configuration files leave a node. It keeps their punctuation and the settings that are
# listed here, and hides every other word, comments too. formats/node_output/redacted.py reads the result.
#
# `N` stands for N hidden bytes, `r for a carriage return and `b for a byte order mark, so every position is preserved.
REDACTION='
	BEGIN {
		SETTING = "^(name|((initial-)?advertise|listen)-[a-z-]*urls|initial-cluster(-state)?|force-new-cluster|" \
			"etcd-servers(-overrides)?|etcdctl-endpoints|([a-z-]*(advertise|bind)-?)?address|(peer-|tls-(private-)?)?(cert|key)-file|" \
			"node-(ip|labels)|hostname-override|provider-?id|audit-log-path|resolv-?conf|client-?ca-?file|" \
			"tls(cert|privatekey)file|image-credential-provider-(config|bin-dir))$"
		KEY = "^(image|type|host|runas(user|group)|cluster|user|current-context|client-(certificate|key)|" \
			"controlplaneendpoint|kubeadm.kubernetes.io/.*advertise.*)$"
		KEY_OF_WORDS = "^((mount|sub|staticpod)?path|certificatesdir|endpoints)$"
		NAME_ONLY = "^(metadata|annotations|spec|containers|command|args|env|value|securitycontext|volumes|volumemounts|hostpath|" \
			"clusters|users|contexts?|client-(certificate|key)-data|(client|peer)-transport-security|kubelet-kubeadm-args|" \
			"data|kubeconfig(.conf)?|clusterconfiguration|etcd|external|authentication|x509|<<)$"
		SECRET = "token|passw|secret|credential|key$|^user$|header$"
		SYNTAX = "^(-|---|[.][.][.]|[?!]|([|>]|\\\\u003e)[-+1-9]?[-+]?|!!(str|int|bool|null|float|map|seq)|true|false|null)$"
		ADDRESS = "(^|[=#])((https?://)?([0-9]+[.][0-9]+[.][0-9]+[.][0-9]+|[0-9a-f]*:[0-9a-f]*:[0-9a-f:]*)([:/][0-9]+)?|https://[A-Za-z0-9.:-]*)(/|$)"
	}
	function take(count, part) { part = substr(rest, 1, count); rest = substr(rest, count + 1); return part }
	function emit(text) { if (text != "") { out = out (hidden ? "`" hidden "`" : "") text; hidden = 0 } }
	function copy(count, is_shown, text, kept) { # never shows the password or the query of a URL
		text = take(count)
		if (!is_shown) { hidden += count; return }
		while (match(text, "://[^/]*@|[?].*=.*|[^ -_a-~]+")) {
			kept = substr(text, RSTART, 1) == ":" ? 3 : 0
			if (substr(text, RSTART, 1) == "?") expect("")
			emit(substr(text, 1, RSTART - 1 + kept))
			hidden += RLENGTH - kept
			text = substr(text, RSTART + RLENGTH)
		}
		emit(text)
	}
	function expect(kind) { visible = kind; has_value = 0 } # "word", "words", "path", "origin" or ""
	function end_value() { if (has_value && visible != "words") expect("") }
	function read_key(count, name, is_known) {
		name = tolower(substr(rest, 1, count))
		expect(name == "server" ? "origin" : name ~ KEY_OF_WORDS ? "words" : name ~ SETTING || name ~ KEY ? "word" : "")
		if (is_known = visible != "" || name ~ NAME_ONLY) in_command = shows == "flags" && name ~ /^(command|args)$/
		if (is_known && in_command) expect("words")
		if (name == "value") { awaited = ":"; column = length($0) - length(rest) }
		copy(count, is_known)
	}
	function read_option(name, size, is_known) { # a flag or a variable
		name = tolower(word)
		sub(/=.*/, "", name)
		size = length(name)
		is_known = name ~ /^(-|etcd|kubelet|node_ip)/
		sub(/^(-+|etcd_)/, "", name); gsub(/_/, "-", name)
		if (in_command) expect(name ~ SECRET ? "path" : "words")
		else expect(is_known && name ~ SETTING ? "word" : "")
		copy(size, visible != "" || is_known && name ~ NAME_ONLY)
		if (rest ~ /^=/) { copy(1, 1); has_value = rest !~ /^\\?["\047][^"\047]/ }
	}
	function read_value(size, last, name) {
		last = hidden ? "" : substr(out, length(out) - 1)
		name = word
		if (last ~ /[-:,] / && sub(/^(&|\\u0026)/, "*", name) && name ~ /^.[A-Za-z0-9_-]+$/) anchors[name]
		if (name in anchors || word ~ SYNTAX) { copy(size, 1); return }
		has_value = 1
		if (visible ~ /word/ || visible == "path" && word ~ /^\//) copy(size, 1)
		else if (visible == "origin" && match(word, "^(https?://)?[^/?@]*([/?]|$)")) read_origin(RLENGTH, size)
		else if (shows == "addresses" && match(word, ADDRESS)) read_address(RSTART - 1, RLENGTH, size)
		else copy(size, shows == "addresses" && (last word) ~ /^]:[0-9]+$/)
	}
	function read_origin(size, whole) { read_address(0, size, whole); if (size < whole) expect("") } # a path may be a token
	function read_address(before, size, whole) { copy(before, 0); copy(size, 1); copy(whole - before - size, 0) }
	function read_word(size, after) {
		word = substr(rest, 1, size); after = substr(rest, size + 1, 8)
		if (awaited == "value" && word ~ /^[|>]/ && quotes["\""] % 2 == 0) in_block = 1
		awaited = awaited == ":" && word == ":" ? "value" : ""
		if (in_comment || closing != "") copy(size, 0)
		else if (word ~ /^#/ || word ~ /^;/ && $0 ~ /^[ \t]*;/) {
			in_string = quotes["\""] % 2 # as the YAML in a ConfigMap is
			if (!(in_comment = in_string || quotes["\047"] % 2 == 0)) expect("")
			copy(1, 1)
		} else if (word ~ /^:/) copy(1, 1)
		else if (word ~ /^--?[a-z][A-Za-z0-9_.-]*(=|$)/ && !(has_value && visible == "path")) read_option()
		else if (word ~ /^[A-Z][A-Za-z0-9_]*=/ && (visible == "" || !has_value && word !~ /=http/)) read_option()
		else if (word ~ /:$/ && after !~ /^(\]|\\?["\047])/) read_key(size - 1)
		else if (after ~ /^\\*["\047] *:|^ +:([ \t\r\\]|$)/) read_key(size)
		else read_value(size)
	}
	function read_gap(gap) {
		gap = take(match(rest, /^([ \t]+|\\[nrt"\\])/) ? RLENGTH : 1)
		quotes[gap]++
		# The value of an environment variable is hidden whole, even if it has the names of settings.
		if (gap == closing) { closing = ""; awaited = rest ~ /^\047/ ? "value" : "" }
		else if (awaited == "value" && gap !~ /^[ \t]/) { closing = gap ~ /["\047]/ ? gap : ""; awaited = "" }
		if (in_string && (gap == "\"" || gap == "\\n")) in_comment = 0
		if (gap !~ /[][{},]/) end_value()
		if (in_comment && gap ~ /[ \t]/) hidden += length(gap)
		else emit(gap == "\r" ? "`r" : gap)
	}
	function end_file() {
		if (bytes > 65537) out = "too large"
		if (section != "") printf "== %s %d\n%s\n", section, length(out), out
		out = closing = ""; bytes = in_command = in_block = 0; expect("")
	}
	FNR == 1 {
		end_file()
		section = label (FILENAME ~ /^\// ? " " substr(FILENAME, length(root) + 1) : "")
		gsub(/[^ -~]/, "?", section)
		if (index($0, "\357\273\277") == 1) { $0 = substr($0, 4); emit("`b") }
	}
	(bytes += length($0) + 1) <= 65537 {
		in_comment = quotes["\""] = quotes["\047"] = 0
		awaited = ""
		if (in_block && match($0, /[^ \r]/) && RSTART <= column + 1) { in_block = 0; closing = "" }
		if (in_block) closing = "a smaller indentation"
		for (rest = $0; rest != ""; ) {
			if (match(rest, "^[^][{}, \t\r\"\047]*://[^/@ \t\"\047\\\\]*@") && substr(rest, 1, RLENGTH) !~ /\\/) read_word(RLENGTH)
			else if (match(rest, /^(\\[^nrt"\047\\ \r]|[^][{}, \t\r"\047\\])[^][{}, \t\r"\047\\]*/)) read_word(RLENGTH)
			else read_gap()
		}
		end_value()
		emit("\n")
	}
	END { end_file() }'

# Print each existing file as a section "LABEL PATH" (frames.sh), and standard input, given as -, as "LABEL".
# With shows=flags, a pod's whole command is shown, except the values of secret flags. shows=addresses adds IP addresses.
redact() { # [shows=flags|addresses] label=LABEL FILE...
	for operand in "$@"; do
		shift
		case $operand in /*) { [ -f "$operand" ] && [ -r "$operand" ]; } || continue ;; esac
		set -- "$@" "$operand"
	done
	LC_ALL=C awk -v root="${root:-}" "$REDACTION" "$@" /dev/null
}

report_settings() { # ARGUMENTS of redact: print these sections too, if they leave enough room in a survey
	redacted=$(redact "$@" && echo .)
	packed=$(printf '%s' "$redacted" | gzip 2>/dev/null | base64 2>/dev/null)
	if [ "${redacted%.}" != "$redacted" ] && [ -n "$packed" ] && [ ${#packed} -le 6000 ]; then
		printf '%s== settings 8\ncomplete\n' "${redacted%.}"
	else
		printf '== settings 7\npartial\n'
	fi
}
