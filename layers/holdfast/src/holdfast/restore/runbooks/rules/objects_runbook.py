"""The runbook of a backup through the Kubernetes API."""

from shlex import quote

from holdfast.common.text.listing import listing_warnings
from holdfast.models.backup import Manifest
from holdfast.models.storage import Buckets
from holdfast.restore.runbooks.rules.markdown import escape_markdown, fenced
from holdfast.restore.runbooks.rules.runbook_blocks import is_in_folder
from holdfast.restore.runbooks.rules.runbook_store import DECRYPTION_NOTE

_SCOPE = (
    "This backup has only the objects that the Kubernetes API served. **Volume data is not included.** Never "
    "restore its snapshot into a cluster's etcd."
)
_WITHOUT_HOLDFAST = (
    "Restore `snapshot.db` into a temporary etcd with `etcdutl snapshot restore`. Start a kube-apiserver of the "
    "cluster's version on it, with `--encryption-provider-config=encryption-config.json` and no controllers. Then "
    "copy the objects with `kubectl get` and `kubectl create`."
)


def objects_runbook(manifest: Manifest, buckets: Buckets | None) -> str:
    cluster, backup, buckets = manifest.cluster_id, manifest.backup_id, buckets or Buckets()
    listing = manifest.listing
    bundles = (_read(buckets.secrets or "SECRETS_BUCKET", bundle.key) for bundle in manifest.bundles)
    download = (
        *buckets.store,
        f"{_read(buckets.snapshots or 'SNAPSHOTS_BUCKET', manifest.snapshot.key)} | zstd -d >snapshot.db",
        *(f"{bundle}{buckets.to_plain} | tar -xzf -" for bundle in bundles),
    )
    read = "holdfast snapshot get snapshot.db KIND/NAME -n NAMESPACE --encryption-config encryption-config.json"
    is_open = is_in_folder(buckets.secrets) or buckets.store
    permission = "" if is_open else " The secrets bucket needs the break-glass role."
    paragraphs = (
        f"# Restore the objects of {cluster} from {backup}",
        _SCOPE,
        *(f"Warning: {escape_markdown(each)}." for each in (listing_warnings(listing) if listing else ())),
        "## With Holdfast",
        "To restore into a new cluster, register it and add `--into ID`.",
        fenced(f"holdfast object restore {cluster} {backup} -A --decrypt", "sh"),
        "## From the files",
        f"Fetch the snapshot and the key for its Secrets.{permission}",
        *([DECRYPTION_NOTE] if buckets.is_encrypted else ()),
        fenced("\n".join(download), "sh"),
        "The command line reads these files on its own:",
        fenced(f"holdfast snapshot list snapshot.db\n{read} --reveal", "sh"),
        "## Without Holdfast",
        _WITHOUT_HOLDFAST,
    )
    return "\n\n".join(paragraphs) + "\n"


def _read(bucket: str, key: str) -> str:
    """Return the command that prints an object."""
    if is_in_folder(bucket):
        return f"cat {quote(f'{bucket}/{key}')}"
    return f"aws s3 cp {quote(f's3://{bucket}/{key}')} -"
