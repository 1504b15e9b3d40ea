#!/usr/bin/env bash
# Prove a Holdfast installation: create a throw-away cluster, back it up, delete some of its data, restore it, check the
# data, and remove the cluster. See docs/install.md.
# usage: prove.sh [--subnet SUBNET_ID] [--instance-type TYPE]
# shellcheck disable=SC2317 # `step` and the traps call these functions
set -uo pipefail
export AWS_PAGER=""
TEMPLATE=$(dirname "$(readlink -f "$0")")/proof-cluster.yaml
KUBECTL="kubectl --kubeconfig /etc/kubernetes/admin.conf --namespace default"
BOOT_LIMIT_S=900

name=holdfast-proof-$(od -An -N4 -tx1 /dev/urandom | tr -d ' \n')
instance_type=c7i-flex.large # accounts on AWS's Free plan may launch it
subnet="" instance="" restore="" has_stack="" has_cluster="" running="" report="" runs="" result=FAILED caveats=""

stop() { # EXIT_CODE MESSAGE
	echo "error: $2" >&2
	exit "$1"
}

field() { # KEY...: prints a field of the JSON document on standard input
	python3 -c 'import functools, json, operator, sys
print(functools.reduce(operator.getitem, sys.argv[1:], json.load(sys.stdin)))' "$@"
}

step() { # TITLE FUNCTION: runs the function, and adds its result to the report
	local started=$SECONDS status=ok
	printf '\n==> %s\n' "$1"
	running=$1
	"$2" || status=FAILED
	running=""
	report+=$(printf '%-7s %4d s  %s' $status $((SECONDS - started)) "$1")$'\n'
	[ $status = ok ]
}

run_command() { # SCRIPT: runs it on the instance, and prints its output
	local parameters id invocation
	parameters=$(python3 -c 'import json, sys; print(json.dumps({"commands": sys.argv[1:]}))' "$1")
	id=$(aws ssm send-command --instance-ids "$instance" --document-name AWS-RunShellScript \
		--parameters "$parameters" --query Command.CommandId --output text) || return
	invocation=(--command-id "$id" --instance-id "$instance")
	if aws ssm wait command-executed "${invocation[@]}"; then
		aws ssm get-command-invocation "${invocation[@]}" --query StandardOutputContent --output text
	else
		aws ssm get-command-invocation "${invocation[@]}" --query StandardErrorContent --output text >&2
		return 1
	fi
}

on_node() { # SCRIPT: like run_command, but only on the node that was created for this proof
	run_command "grep -qsx $name /etc/holdfast-proof || { echo 'this node was not created for $name' >&2; exit 1; }; $1"
}

read_installation() {
	local outputs machine account caller
	outputs=$(holdfast outputs -o json) || stop 1 "cannot read the Holdfast stack; to choose another, set HOLDFAST_STACK"
	stack=$(field outputs StackName <<<"$outputs")
	release=$(field outputs Release <<<"$outputs")
	four_eyes=$(field outputs FourEyes <<<"$outputs")
	bucket=$(field outputs SnapshotsBucket <<<"$outputs")
	machine=$(field outputs StateMachineArn <<<"$outputs")
	IFS=: read -r _ _ _ region account _ <<<"$machine"
	export AWS_REGION=$region AWS_DEFAULT_REGION=$region
	caller=$(aws sts get-caller-identity --query Account --output text) || stop 1 "aws has no working credentials"
	[ "$caller" = "$account" ] || stop 3 "aws uses the account $caller, but Holdfast is in $account; set AWS_PROFILE"
}

ask() {
	local answer
	cat <<END
This proves the Holdfast stack $stack in $region. It creates the stack $name, with one
$instance_type instance and a Kubernetes cluster on it. It backs that cluster up, restores it and removes it, and changes no
other.

Expect about 20 minutes, and less than one US dollar. The default type costs about 0.10 dollars an hour, and is set to
terminate itself after two hours. The cluster's backups, a few megabytes, stay in Holdfast's buckets. The people whom
Holdfast notifies will hear of the restore, and a run that fails or is aborted raises an alarm.
END
	[ "$four_eyes" != yes ] || echo "FourEyes is on, so a second person must approve the restore."
	printf '\nType yes to continue: '
	read -r answer
	[ "${answer%$'\r'}" = yes ] || stop 3 "not confirmed; nothing was created"
}

removal_commands() {
	echo "  holdfast cluster remove $name --stack $stack --region $region"
	echo "  aws cloudformation delete-stack --stack-name $name --region $region"
}

check_installation() {
	holdfast doctor && return 0
	caveats=", but doctor reports problems"
	echo "Continuing, because a backup and a restore may still work."
	return 1
}

create_cluster() {
	local vpc=""
	if [ -n "$subnet" ]; then
		vpc=$(aws ec2 describe-subnets --subnet-ids "$subnet" --query 'Subnets[0].VpcId' --output text) || return
	fi
	if holdfast cluster show "$name" >/dev/null 2>&1 || aws cloudformation describe-stacks --stack-name "$name" >/dev/null 2>&1; then
		echo "error: $name already exists, and this proof did not create it" >&2
		return 1
	fi
	echo "If this script is killed, remove what it created:"
	removal_commands
	has_stack=1
	aws cloudformation create-stack --stack-name "$name" --template-body "file://$TEMPLATE" --capabilities CAPABILITY_IAM \
		--parameters "ParameterKey=HoldfastStack,ParameterValue=$stack" "ParameterKey=InstanceType,ParameterValue=$instance_type" \
		${subnet:+"ParameterKey=SubnetId,ParameterValue=$subnet" "ParameterKey=VpcId,ParameterValue=$vpc"} >/dev/null || return
	if ! aws cloudformation wait stack-create-complete --stack-name "$name"; then
		aws cloudformation describe-stack-events --stack-name "$name" --output text \
			--query "StackEvents[?ResourceStatus=='CREATE_FAILED'].[LogicalResourceId,ResourceStatusReason]" >&2
		echo "If the account has no default VPC, pass --subnet SUBNET_ID." >&2
		echo "If the region, zone or account does not offer $instance_type, pass --instance-type TYPE (x86-64, 2 CPUs, 2 GB)." >&2
		return 1
	fi
	instance=$(aws cloudformation describe-stacks --stack-name "$name" --output text \
		--query "Stacks[0].Outputs[?OutputKey=='InstanceId'].OutputValue") || return
	wait_for_kubernetes
}

wait_for_kubernetes() { # commands fail until the instance's agent has registered
	local deadline=$((SECONDS + BOOT_LIMIT_S)) state
	local query='cat /etc/holdfast-proof 2>/dev/null || { [ -e /etc/holdfast-proof.failed ] && echo failed; }; true'
	echo "Waiting for Kubernetes on $instance."
	while [ $SECONDS -lt $deadline ]; do
		state=$(run_command "$query" 2>/dev/null)
		case $state in
		"$name") return ;;
		failed)
			echo "error: the instance could not install Kubernetes, so Holdfast was not tested. Its log ends with:" >&2
			run_command 'tail -n 25 /var/log/cloud-init-output.log' >&2
			return 1
			;;
		holdfast-proof-*)
			echo "error: $instance was not created for $name" >&2
			return 1
			;;
		esac
		sleep 10
	done
	echo "error: Kubernetes is not ready after $BOOT_LIMIT_S s. The subnet must assign public addresses, or have a NAT gateway." >&2
	run_command 'tail -n 25 /var/log/cloud-init-output.log' >&2
	return 1
}

register() {
	local folder status
	folder=$(mktemp -d) || return
	has_cluster=1
	# Without a schedule or drills, nothing runs after the proof if its clean-up fails.
	holdfast cluster init "$name" --ssm "$instance" --schedule none --write "$folder" &&
		echo "drill: false" >>"$folder/$name.yaml" &&
		holdfast cluster apply -f "$folder/$name.yaml" &&
		holdfast cluster check "$name"
	status=$?
	rm -rf "$folder"
	return $status
}

back_up() {
	on_node "$KUBECTL create configmap before --from-literal proof=$name" && holdfast backup run "$name" --name proof --wait
}

break_cluster() {
	on_node "$KUBECTL delete configmap before && $KUBECTL create configmap after"
}

restore_cluster() {
	local started
	started=$(holdfast restore run "$name" proof --allow cluster_healthy -o json) || return
	restore=$(field started run_id <<<"$started")
	if [ "$four_eyes" = yes ]; then
		echo "Ask a second person to run: holdfast restore approve $restore"
		holdfast run watch "$restore"
	else
		holdfast restore approve "$restore" --confirm "$name" --wait
	fi
}

check_data() {
	local found
	found=$(on_node "$KUBECTL get configmap before after --ignore-not-found -o 'jsonpath={range .items[*]}{.metadata.name}={.data.proof} {end}'") || return
	if [ "$found" != "before=$name " ]; then
		echo "error: expected only the ConfigMap before=$name, but found: ${found:-none}" >&2
		return 1
	fi
	echo "The deleted ConfigMap is back, and the one that was created after the backup is gone."
}

remove_cluster() {
	if ! holdfast cluster show "$name" >/dev/null 2>&1 && holdfast cluster list >/dev/null; then return 0; fi
	# A run blocks the removal: the backup that follows a restore, or whatever was interrupted.
	[ -z "$restore" ] || [ $result = passed ] || holdfast restore abort "$restore" >/dev/null 2>&1
	for _ in 1 2 3; do
		echo "Waiting for the cluster's last run to end."
		holdfast run watch latest --cluster "$name" >/dev/null 2>&1
		runs=$(describe_runs)
		holdfast cluster remove "$name" --confirm "$name" ${restore:+--abandon "$restore"} && return 0
	done
	return 1
}

delete_stack() {
	aws cloudformation delete-stack --stack-name "$name" && aws cloudformation wait stack-delete-complete --stack-name "$name"
}

describe_runs() { # codes only: messages can contain account ids and addresses
	holdfast run list "$name" -o json 2>/dev/null | python3 -c 'import json, sys
for run in reversed(json.load(sys.stdin)["runs"]):
    error = (run.get("outcome") or {}).get("error")
    print("run:", run["job"], run["status"], *([error["code"], "in phase", run["progress"]["phase"]] if error else []))' 2>/dev/null
}

expected_mail() {
	cat <<END

This script cannot read your mail. If NotificationEmail is set, these messages must have arrived there:
  Holdfast: backup of $name succeeded
  Holdfast: approve or deny the restore of $name
  Holdfast: restore of $name succeeded
If one is missing, a failure would not reach you either. To see whether the subscription is confirmed: holdfast doctor
END
}

abandon_clean_up() {
	printf '\nThe clean-up was interrupted. Remove what is left:\n' >&2
	removal_commands >&2
	exit 130
}

finish() {
	trap - EXIT
	trap '' HUP PIPE
	trap abandon_clean_up INT TERM
	# Ctrl-C also ends a program that reads the output, such as tee.
	printf '\nCleaning up.\n' || exec >/dev/tty 2>&1 || exec >/dev/null 2>&1
	[ -z "$running" ] || report+=$(printf '%-14s  %s' stopped "$running")$'\n'
	[[ -z $has_stack || $(aws cloudformation describe-stacks --stack-name "$name" 2>&1) != *"does not exist"* ]] || has_stack=""
	[ -z "$has_cluster" ] || step "remove the cluster from Holdfast" remove_cluster || caveats+=", but $name is still registered"
	[ -z "$has_stack" ] || step "delete the instance" delete_stack || caveats+=", but the stack $name is not deleted"
	[[ $caveats != *"$name"* ]] || { printf '\nRemove what is left:\n' && removal_commands; }
	[ -z "$runs" ] || printf '\nAny backups stay in s3://%s/%s/ and in the secrets bucket.\n' "$bucket" "$name"
	[ $result != passed ] || expected_mail
	printf '\nThis report has no secrets, account ids or addresses, so you can share it.\n\n'
	printf 'Holdfast %s in %s, FourEyes=%s\n%s' "$release" "$region" "$four_eyes" "$report"
	[ -z "$runs" ] || echo "$runs"
	echo "result: $result$caveats"
	[ "$result$caveats" = passed ] || exit 1
}

while [ $# -gt 0 ]; do
	case $1 in
	--subnet=* | --instance-type=*) set -- "${1%%=*}" "${1#*=}" "${@:2}" ;;
	--subnet | --instance-type) ;;
	-h | --help) sed -n '2,4s/^# //p' "$0" && exit ;;
	*) stop 2 "$(sed -n '4s/^# //p' "$0"). It takes no cluster, because it restores only one that it has created." ;;
	esac
	[ -n "${2:-}" ] || stop 2 "$1 is empty"
	if [ "$1" = --subnet ]; then subnet=$2; else instance_type=$2; fi
	shift 2
done
for program in holdfast aws python3; do command -v $program >/dev/null || stop 2 "$program is not on PATH"; done
[ -f "$TEMPLATE" ] || stop 2 "$TEMPLATE is missing; keep it next to this script"
read_installation
ask

trap finish EXIT
trap 'result=interrupted; exit 130' INT TERM HUP PIPE
step "check the installation" check_installation
step "create the instance and its cluster" create_cluster &&
	step "register the cluster" register &&
	step "write a ConfigMap, and back up" back_up &&
	step "delete that ConfigMap, and write another" break_cluster &&
	step "restore the backup" restore_cluster &&
	step "check the data" check_data &&
	result=passed
