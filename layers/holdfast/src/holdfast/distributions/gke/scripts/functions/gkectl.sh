# shellcheck shell=sh disable=SC2154 # the caller sets the variables
# Shared functions for running gkectl.
# Variables: kubeconfig (the admin cluster's), user_cluster (empty for the admin cluster), gkectl_s (the timeout).

run_gkectl() ( # FOLDER ARGUMENTS: run in FOLDER, because gkectl writes logs to its working directory
	cd "$1" || exit 1
	shift
	exec timeout -k 10 "$gkectl_s" gkectl "$@" </dev/null
)

diagnose() { # FOLDER FILE: whether gkectl reports a healthy cluster; its output goes to FILE
	run_gkectl "$1" diagnose cluster ${user_cluster:+--cluster-name "$user_cluster"} --kubeconfig "$kubeconfig" \
		>"$2" 2>&1 9>&- && grep -qi 'cluster is healthy' "$2"
}

has_verdict() { # FILE: whether diagnose reached a verdict, which needs working credentials and an API server
	grep -qiE 'cluster is (un)?healthy|\.\.\.fail' "$1"
}

state() { # FOLDER: print PROVISIONING, RUNNING, UPDATING, UPGRADING, RECONCILING, DELETING, ERROR, UNKNOWN or nothing
	if [ -n "$user_cluster" ]; then set -- "$1" clusters; else set -- "$1" admin; fi
	run_gkectl "$1" list "$2" --kubeconfig "$kubeconfig" 2>/dev/null 9>&- | awk -v name="$user_cluster" '
		$0 ~ /(^| )STATE( |$)/ { for (i = 1; i <= NF; i++) column[$i] = i; next }
		column["STATE"] && (name == "" || $column["NAME"] == name) { print $column["STATE"]; exit }'
}

health_problems() { # FILE: print the problems that diagnose found; its checks vary by release
	found=$(grep -iE 'fail|unhealthy|error|reason' "$1" | head -n 3 | tr '\n' ' ')
	echo "${found:-$(tail -n 3 "$1" | tr '\n' ' ')}"
}
