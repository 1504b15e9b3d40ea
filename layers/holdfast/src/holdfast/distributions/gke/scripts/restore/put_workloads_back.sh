# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Undo stop_workloads. A workload that stays down is reported, but is not an error: it may have been down before.
# Variables: kubeconfig, pod_namespace, workloads, limit_s.
scale_back
wait_for all_pods_match 3 Running
down=$(missing_pods 3 Running | sed -e 's/ $//' -e 's/ /","/g' -e 's/..*/"&"/')
result "{\"back\":[$(workload_names)],\"down\":[$down]}"
