"""Error codes of the K3s and RKE2 scripts."""

from holdfast.errors import PermanentError, RefusedError, TransientError
from holdfast.runs.rules.node_failures import failures_by_code

FAILURES = failures_by_code(
    {
        TransientError: {
            "native_snapshot_busy": "Wait for the other snapshot to finish: a server saves one at a time.",
            "native_snapshot_missing": "Check the server's log for the cause: journalctl -u k3s -u rke2-server",
        },
        PermanentError: {
            "server_reset_failed": "See the server's error in the message.",
            "sqlite_backup_failed": "If the database is damaged, restore the newest verified backup.",
            "native_snapshot_failed": (
                "Try `k3s etcd-snapshot save` (RKE2: `rke2 etcd-snapshot save`) manually on the server."
            ),
        },
        RefusedError: {
            "server_program_missing": "Install the release named in the message without starting it "
            "(for K3s, set INSTALL_K3S_SKIP_START=true). Then start a new run.",
            "server_address_missing": "Give the server that address or, in mode etcd, correct the setting. Then start "
            "a new run.",
            "server_joins": (
                "List that server first in the cluster file, so that it is restored first. Then start a new run."
            ),
            "server_release_older": "Install the backup's release or a newer one, then start a new run.",
            "snapshot_token_unfit": "Choose another backup: holdfast backup list. Resuming this run will not help.",
            "server_token_missing": "Choose a backup that includes the server token.",
            "server_token_unfit": (
                "After a `token rotate`, restart the servers. A backup from before it has the old token in its secrets "
                "bundle; with that token, a restore needs --allow no_emergency_snapshot."
            ),
        },
    }
)
