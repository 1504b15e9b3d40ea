# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Replace old addresses in the downloaded configuration and service files, before they are installed. Every attempt
# starts from the original files, because one server may have taken over another's address.
# Variables: product, data, keep, data_dir, replacements (lines of "OLD NEW"; the first that matches wins).
keep_dir
tree=$keep/files/tree originals=$keep/files/originals
[ -d "$tree" ] || give_up restore_bundle_missing "$keep/files does not exist"
replace() { # FILE: print it with the replacements, which match only whole addresses and names
	replacements=$replacements awk '
		BEGIN { count = split(ENVIRON["replacements"], words, /[ \n]/) }
		{
			text = ""
			for (at = 1; at <= length($0); at += size) {
				size = 1
				part = substr($0, at, 1)
				for (each = 1; each < count && (at == 1 || substr($0, at - 1, 1) !~ /[-A-Za-z0-9.]/); each += 2) {
					rest = substr($0, at + length(words[each]), 2)
					if (substr($0, at, length(words[each])) != words[each] || rest ~ /^([-A-Za-z0-9.]|\/[0-9])/) continue
					if (words[each] ~ /:.*:/ && rest ~ /^:/) continue
					size = length(words[each])
					part = words[each + 1]
					break
				}
				text = text part
			}
			print text
		}
	' "$1"
}
(cd "$tree" && find . -type f ! -path ".$data/*" ! -name registries.yaml) | cut -c 2- >"$keep/files/to-edit" ||
	give_up restore_disk_full "cannot write to $keep"
edited=0
while IFS= read -r path; do
	if [ ! -f "$originals$path" ]; then
		grep -qF -e "$(printf '%s\n' "$replacements" | cut -d ' ' -f 1)" "$tree$path" || continue
		{ mkdir -p "$originals${path%/*}" && cp -p "$tree$path" "$originals.new" && mv "$originals.new" "$originals$path"; } ||
			give_up restore_disk_full "cannot write to $originals"
	fi
	replace "$originals$path" >"$tree$path" || give_up restore_disk_full "cannot write to $tree$path"
	same_file "$originals$path" "$tree$path" || edited=$((edited + 1))
done <"$keep/files/to-edit"
result "{\"files\":$edited}"
