# shellcheck shell=sh
# A stand-in for journalctl -u UNIT -n LINES. The stand-in for systemctl writes each unit's output to /var/log.
unit="" lines=10
while [ $# -gt 0 ]; do
	case $1 in -u) unit=${2%.service} ;; -n) lines=$2 ;; esac
	shift
done
tail -n "$lines" "/var/log/$unit.log" 2>/dev/null || echo "-- No entries --"
