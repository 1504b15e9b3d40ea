# shellcheck shell=sh
# Report the hash of this node's etcd member. Needs common.sh, restore.sh and health_peers.sh, which has the variables.
result "{$(probe_digest)}"
