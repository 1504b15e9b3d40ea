# shellcheck shell=sh disable=SC2034,SC2154 # the caller sets the variables
# Wait until the ControlPlaneMachineSet or a person has created a new control-plane Machine, its node is Ready, and the
# old Machine is gone.
# Variables: machine (the old one, or empty), known (the previous Machines' names), instructions (for a person, or
# empty), limit_s.
masters='machine.openshift.io/cluster-api-machine-role=master'
is_replaced() {
	oc_get "$MACHINE_KIND" -n openshift-machine-api -l "$masters" -o 'jsonpath={.items[*].metadata.name}' || return 1
	new="" names=$output output="the only Machines are $output"
	for name in $names; do
		case " $known " in *" $name "*) ;; *) new=$name ;; esac
	done
	[ -n "$new" ] && machine_runs "$new" || return 1
	output="$machine still exists"
	case " $names " in *" ${machine:-/} "*) return 1 ;; esac
}
wait_for is_replaced || {
	[ -z "$instructions" ] || give_up member_host_awaited "no new Machine is running ($output). $instructions"
	stopped_by openshift_machine_not_ready "the Machine was not replaced within $limit_s s" "$output"
}
result "{\"machine\":\"$new\",\"node\":\"$node\"}"
