# shellcheck shell=sh
# Logs are in no bundle, so a new machine gets empty ones.
is_log() { # PATH
	case $1 in */log | */logs | */log/* | */logs/* | *.log) ;; *) return 1 ;; esac
}
