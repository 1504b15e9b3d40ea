# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Move aside the data that an earlier restore saved. The vendor's script would delete it before saving the current data.
# Variables: keep, backup_dir.
save_earlier
result "{\"kept\":\"$kept\"}"
