"""Take one backup through the Kubernetes API, for bench/api_backup.py. The argument is a file with the credentials."""

import json
import re
import sys
from datetime import UTC, datetime
from pathlib import Path
from typing import cast

from builders.listed_cluster import listed_services
from builders.services import Clock
from builders.single_backup import CLUSTER
from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.backup import backup
from holdfast.models.credentials import KubernetesAccess
from holdfast.models.run import BackupRequest


def main() -> None:
    services = listed_services(KubernetesApi(KubernetesAccess.model_validate_json(Path(sys.argv[1]).read_text())))
    services.clock = cast("Clock", lambda: datetime.now(UTC))
    state = backup.start(services, BackupRequest(cluster=CLUSTER), "bench", services.clock())
    manifest = backup.seal(services, backup.take_secrets(services, backup.take_snapshot(services, state)))
    if manifest.listing is None or manifest.warnings:
        sys.exit(f"the backup is not complete and consistent: {manifest.warnings}")
    kinds = [
        f"{plural}.{'.'.join(reversed(api_version.split('/')))}" if "/" in api_version else plural
        for api_version, plurals in manifest.listing.consistent.items()
        for plural in plurals
    ]
    # getrusage would include the parent's peak, which a child inherits.
    (peak_kb,) = re.findall(r"VmHWM:\s*(\d+)", Path("/proc/self/status").read_text())
    figures = {"objects": manifest.listing.objects, "raw_size": manifest.snapshot.raw_size}
    json.dump(figures | {"kinds": kinds, "peak_rss_mb": int(peak_kb) // 1024}, sys.stdout)


if __name__ == "__main__":
    main()
