"""The demo's restore drill."""

import time

from holdfast.catalogue.rules.drill_record_key import new_drill_id
from holdfast.common.text.figures import human_seconds
from holdfast.errors import PermanentError
from holdfast.fleet.drills.lookup import wait_for_drill
from holdfast.fleet.drills.start import start_drill
from holdfast.models.drill import DrillRecord, DrillRequest
from holdfast.runs.services import Services
from holdfast_emulator.demo.view import DemoView
from holdfast_emulator.demo.workspace import CLUSTER_ID


def drill_newest(view: DemoView, services: Services) -> DrillRecord:
    """Test the newest backup. Raises the drill's error unless it passes."""
    view.step("Restore drill: a Lambda function restores the newest backup into a throw-away etcd")
    drill_id = new_drill_id(services.clock(), "demo")
    start_drill(services, DrillRequest(cluster=CLUSTER_ID, started_by="demo"), drill_id)
    view.progress(f"drill {drill_id}")
    record = wait_for_drill(services, CLUSTER_ID, drill_id, time.sleep)
    if error := record.error:
        raise PermanentError(error.code, error.message, hint=error.hint)
    view.note(f"checks passed: {', '.join(check.name for check in record.checks if check.status == 'passed')}")
    view.note(f"backup {record.backup_id} restored in {human_seconds(record.restore_seconds or 0)}")
    return record
