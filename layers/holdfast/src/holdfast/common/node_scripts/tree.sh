# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Find files in an unpacked bundle.
# Variables: tree.
in_tree() ( # PATH: print its place in $tree. Links are followed inside $tree, since an absolute one would leave it
	resolved="" rest=${1#/}/ links=0
	while [ -n "$rest" ]; do
		part=${rest%%/*} rest=${rest#*/}
		case $part in '' | .) continue ;; ..) resolved=${resolved%/*} && continue ;; esac
		[ -L "$tree$resolved/$part" ] || { resolved=$resolved/$part && continue; }
		[ $((links += 1)) -le 20 ] || { resolved=/.loop && break; }
		rest=$(readlink "$tree$resolved/$part")/$rest
		case $rest in /*) resolved="" ;; esac
	done
	printf '%s\n' "$tree$resolved"
)
