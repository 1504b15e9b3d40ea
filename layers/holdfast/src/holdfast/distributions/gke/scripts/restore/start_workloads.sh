# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Scale the user cluster's workloads back up, and wait for their pods.
# Variables: kubeconfig, pod_namespace, workloads, ready (1: until they are ready, not only running), limit_s.
scale_back
if [ "$ready" = 1 ]; then set -- 4 True; else set -- 3 Running; fi
wait_for all_pods_match "$@" || stopped_by workload_not_started "the workloads did not start within $limit_s s" "$output"
result "{\"started\":[$(workload_names)]}"
