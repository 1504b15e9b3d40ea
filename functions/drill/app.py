"""Restore a backup into a throw-away etcd and record the result, or record that the drill was interrupted."""

import os
import socket
from pathlib import Path

from holdfast.fleet.drills.execution import handle_event
from holdfast.models.drill import DrillEvent, DrillRecord, DrillRequest
from holdfast.runs.services import Services
from holdfast.runtime.handler import is_in_process, parse, state, work_dir


@state("Drill", DrillEvent)
def handler(event: DrillEvent, services: Services) -> DrillRecord:
    search_path = tuple(map(Path, os.get_exec_path()))
    runner = socket.gethostname() if is_in_process() else "lambda"
    return handle_event(services, parse(DrillRequest, event.input), event, work_dir(), search_path, runner)
