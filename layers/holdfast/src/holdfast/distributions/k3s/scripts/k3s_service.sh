# shellcheck shell=sh disable=SC2016,SC2034 # $ belongs to awk; used by k3s_settings.sh
# Print the service's environment and arguments, prefixed with "env " and "arg ". ARGV has the unit file and its
# drop-ins; standard input has the process environment.
_service='
	function split_words(line, found,  count, at, char, quote, word, begun) {
		for (at = 1; at <= length(line); at++) {
			char = substr(line, at, 1)
			if (quote == "" && char ~ /[ \t]/) {
				if (begun) found[++count] = word
				word = ""
				begun = 0
				continue
			}
			begun = 1
			if (char == quote) quote = ""
			else if (quote == "" && char ~ /["\047]/) quote = char
			else if (char == "\\" && quote != "\047") word = word substr(line, ++at, 1)
			else word = word char
		}
		if (begun) found[++count] = word
		return count
	}
	function joined(line, found,  count, each, text) { # environment files allow unquoted values with spaces
		count = split_words(line, found)
		for (each = 1; each <= count; each++) text = text (each > 1 ? " " : "") found[each]
		return text
	}
	function read_line(file,  line, more) { # set `full` to the next line, including its continuation lines
		for (full = ""; (getline line < file) > 0;) {
			sub(/\r$/, "", line)
			if (line ~ /^[ \t]*([#;]|$)/) continue
			more = line ~ /\\$/
			full = full (more ? substr(line, 1, length(line) - 1) " " : line)
			if (!more) return 1
		}
		return full != ""
	}
	function set_variable(text,  at) {
		at = index(text, "=")
		if (at > 1) environment[substr(text, 1, at - 1)] = substr(text, at + 1)
	}
	function read_unit(file,  section, at, name, value, found, count, each) {
		while (read_line(file)) {
			if (full ~ /^[ \t]*\[/) { section = full; continue }
			at = index(full, "=")
			if (section !~ /\[Service\]/ || !at) continue
			name = substr(full, 1, at - 1)
			value = substr(full, at + 1)
			gsub(/[ \t]/, "", name)
			gsub(/^[ \t]+|[ \t]+$/, "", value)
			if (name == "ExecStart") command = value
			if (name == "Environment" && value == "") split("", variables) # an empty value resets the list
			if (name == "EnvironmentFile" && value == "") files = 0
			if (name == "Environment") {
				count = split_words(value, found)
				for (each = 1; each <= count; each++) variables[++set] = found[each]
			}
			if (name == "EnvironmentFile" && value != "") paths[++files] = value
		}
	}
	function read_environment(path,  at, found) {
		sub(/^-/, "", path)
		gsub(/%[Np]/, unit, path)
		gsub(/%n/, unit ".service", path)
		if (path ~ /^\/[ -~]*$/) print "arg file=" path
		while (read_line(root path)) {
			sub(/^[ \t]*(export[ \t]+)?/, "", full)
			at = index(full, "=")
			set_variable(substr(full, 1, at) joined(substr(full, at + 1), found))
		}
	}
	function report_environment(  name, own) {
		source = "env "
		own = toupper(product) "_"
		split("URL server TOKEN token TOKEN_FILE token-file DATA_DIR data-dir CONFIG_FILE config CLUSTER_INIT cluster-init " \
			"DATASTORE_ENDPOINT datastore-endpoint", names, " ")
		for (name = 1; name in names; name += 2) {
			if (own names[name] in environment) report(names[name + 1], environment[own names[name]])
		}
	}
	function add_words(word,  count, found, each, name) { # expand variables
		if (word ~ /^\$[A-Za-z_][A-Za-z0-9_]*$/) {
			count = split_words(environment[substr(word, 2)], found)
			for (each = 1; each <= count; each++) given[++number] = found[each]
			return
		}
		while (match(word, /\$\{[A-Za-z_][A-Za-z0-9_]*\}/)) {
			name = substr(word, RSTART + 2, RLENGTH - 3)
			word = substr(word, 1, RSTART - 1) environment[name] substr(word, RSTART + RLENGTH)
		}
		given[++number] = word
	}
	function report_arguments(  count, found, each, name, at) {
		source = "arg "
		count = split_words(command, found)
		for (each = 1; each <= count; each++) add_words(found[each])
		for (each = 1; each <= number && given[each] !~ /^(server|agent)$/; each++);
		while (++each <= number) {
			if (given[each] !~ /^-/) continue
			name = given[each]
			sub(/^--?/, "", name)
			at = index(name, "=")
			if (at) report(substr(name, 1, at - 1), substr(name, at + 1))
			else if (name ~ /^(cluster-init|disable-etcd|etcd-disable-snapshots|protect-kernel-defaults)$/) report(name, "true")
			else if (name ~ /-arg$/ || given[each + 1] !~ /^-/) report(name, given[++each])
		}
	}
	BEGIN {
		for (units = 0; units < ARGC - 1; units++) unit_files[units + 1] = ARGV[units + 1]
		ARGC = 1
	}
	# Skip the data directory variable if K3s has pointed it at its unpacked binaries.
	!/_DATA_DIR=.*\/data\/[0-9a-f]+$/ { set_variable($0) }
	END {
		for (each = 1; each <= units; each++) read_unit(unit_files[each])
		for (each = 1; each <= set; each++) if (each in variables) set_variable(variables[each])
		for (each = 1; each <= files; each++) read_environment(paths[each])
		report_environment()
		report_arguments()
	}
'
