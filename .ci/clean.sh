#!/bin/sh
# Remove what make has created in the current folder, unless a user's data folder is among it.
set -eu
set -- .venv .tools .build .aws-sam .local

for folder; do
	[ -d "$folder" ] || continue
	key=$(find "$folder" -path .local/demo-in-process -prune -o -name signing-key.pem -print | head -n 1)
	if [ -n "$key" ]; then
		echo "error: nothing was removed, because ${key%/*} is a data folder; move it out of the clone first" >&2
		exit 1
	fi
done
# Without its state, no command could stop a stack.
for state in .local/stack.json .local/*/stack.json; do
	if [ -f "$state" ]; then
		HOLDFAST_LOCAL_HOME=${state%/*} PATH=.venv/bin:$PATH holdfast local down || {
			echo "error: nothing was removed, because a stack may still be running; try: make setup clean" >&2
			exit 1
		}
	fi
done
rm -rf "$@"
