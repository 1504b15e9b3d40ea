# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Fetch and rebuild before the approval, in $keep.prepared, which fetch.sh takes over afterwards. step.sh removes that
# folder if this script fails, and when the step is cancelled or swept. Needs common.sh.
# Variables: keep, data_dir, sha256, raw_size, compression, name, peer_urls, initial_cluster, token, bump, how,
# etcd_image; secret: snapshot_url.
trap 'exit 143' TERM INT HUP # wait for the subshells, which unmount the image
if [ "$(data_dir_target)" != "$data_dir" ] || [ ! -d "${data_dir%/*}/" ]; then
	give_up restore_layout_unsupported "$data_dir cannot be reached, and only an approved run may create its folders"
fi
keep_dir
approved_keep=$keep keep=$keep.prepared
image_dir=$PWD/image # another plan may be using the usual one
printf '%s\n' "$keep" >leftovers || give_up node_disk_full "cannot write to $PWD"
make_keep
group=$(sed 's/.*) //' "/proc/$$/stat" | cut -d ' ' -f 3)
echo "$group $(pwd -P)" >"$keep/process" || give_up restore_disk_full "cannot write to $keep"
# fetch.sh creates its folder before it checks for this one, so at least one of the two scripts sees the other.
[ ! -e "$approved_keep" ] || give_up restore_data_in_the_way "the approved run has already created $approved_keep"
if ! (
	true # include: fetch
) 9>report || ! (
	true # include: rebuild
) 9>report; then
	cat report >&9
	exit 1
fi
# rebuild.sh has flushed both to disk, so a fingerprint that survives a crash describes complete files.
if ! fingerprint "$keep" snapshot.db new >"$keep/snapshot.db-sealed" || ! mv leftovers staged; then
	give_up restore_disk_full "cannot write to $keep"
fi
result "$(cat report)"
