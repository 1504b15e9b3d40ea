# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Undo stop_containers: restore all restart policies, and start the containers that were running. A container that stays
# down is reported, but is not an error.
# Variables: aside, containers (their names), limit_s.
need_docker
all=$containers containers=""
for each in $all; do
	[ -s "$aside/$each" ] || continue # never stopped, or already restored
	restore_policy "$each"
	if [ "$ran" = true ]; then
		output=$(docker start "$each" 2>&1) || stopped_by container_not_started "docker start $each" "$output"
		containers="$containers $each"
	fi
	rm -f "$aside/$each"
done
rm -f "$aside"/.*.new
rmdir "$aside" 2>/dev/null
wait_for all_run
containers=$all
# shellcheck disable=SC2046,SC2086 # split into words on purpose
result "{\"back\":[$(names $all)],\"down\":[$(names $(states | grep -v ' running$' | cut -d ' ' -f 1))]}"
