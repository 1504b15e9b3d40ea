"""Which of a node's programs run. The other subjects build on this, and processes.py has its faults and repairs."""

import re
from dataclasses import dataclass
from typing import Literal

from holdfast.formats.node_output.program_logs import SETTLED_S
from holdfast.models.health import LogMessage
from holdfast.restore.diagnosis.rules.controls import has_api_server
from holdfast.restore.diagnosis.rules.subjects.reported_node import API, CONTROLLERS, ETCD, ReportedNode

# What each program depends on, as keys of HealthProbe.programs.
_BELOW = {ETCD: ("service",), API: ("service", ETCD)} | dict.fromkeys(CONTROLLERS, ("service", ETCD, API))
# A controller that came up this soon after the API server was not restarting then, and every outage ends it once.
_ELECTION_S = 90
# A program still complains if its last warning or error is at most this old.
_COMPLAINS_S = 60
# These are about a client, and so say nothing against the program that logs them.
_ABOUT_CLIENT = re.compile(r"rejected connection|Unable to authenticate the request|TLS handshake error")


@dataclass(frozen=True, eq=False)
class ProcessFacts(ReportedNode):
    def responds(self, component: str) -> bool:
        return (component == ETCD and self.status is not None) or (component == API and self.probe.api == "up")

    def has_stopped(self, component: str) -> bool:
        """Return whether a component that should run here does not, or has only just restarted after a crash."""
        program = self.probe.program(component)
        if self.responds(component) or not (self.manifests(component) or (component == ETCD and self.layout)):
            return False
        # Without a pid, only its container was seen, which outlives a crash for a moment.
        is_unsettled = program.age_s < SETTLED_S or not program.pid
        return program.state == "stopped" or (program.is_fatal and is_unsettled)

    def is_running(self, component: str) -> bool:
        return self.probe.program(component).state in ("running", "frozen") and not self.has_stopped(component)

    def was_stopped(self, component: str) -> bool:
        """Return whether its container stays down until someone starts it. Docker itself restarts one that crashes."""
        program = self.probe.program(component)
        is_down = program.state == "stopped" and not self.responds(component)
        return is_down and program.source.startswith("docker ") and not program.is_fatal

    def keeps_restarting(self, component: str) -> bool:
        """Return whether it is in a loop. Restarts from before the last start of a program below it are explained."""
        looping_s = self.probe.program(component).looping_s
        below = map(self.probe.program, _BELOW.get(component, ()))
        explained_s = looping_s + (_ELECTION_S if component in CONTROLLERS else 0)
        return looping_s > 0 and not any(program.pid and program.age_s < explained_s for program in below)

    def complaints_below(self, component: str) -> dict[str, list[LogMessage]]:
        """Return the current complaints of the programs that serve the component's requests, the lowest first.

        The service only starts it, and complains whenever the API is down.
        """
        servers = (name for name in _BELOW.get(component, ()) if name != "service")
        complaints = {name: list(filter(_is_complaint, self.probe.program(name).messages)) for name in servers}
        return {name: messages for name, messages in complaints.items() if messages}

    @property
    def is_runtime_down(self) -> bool:
        return self.probe.runtime == "down" and self.status is None

    @property
    def api(self) -> Literal["up", "unready", "down", "unknown", "absent"]:
        known = [each for each in (self.survey, self.before) if each]
        if known and not any(map(has_api_server, known)):
            return "absent"
        is_removed = self.survey is not None and not has_api_server(self.survey)
        if self.probe.api == "unknown" and (is_removed or self.has_stopped(API)):
            return "down"
        return self.probe.api

    def missing_images(self, component: str = "") -> list[str]:
        """Return what the runtime lacks of the sandbox image, which every pod needs, and of the component's own."""
        images = self.survey.inventory.images if self.survey and self.survey.inventory else {}
        others = set(images.values()) - {images.get(component)}
        return [image for image in self.probe.missing_images if image not in others]

    def has_program(self, name: str) -> bool:
        return name not in self.probe.missing_programs


def _is_complaint(message: LogMessage) -> bool:
    return message.age_s is not None and message.age_s <= _COMPLAINS_S and not _ABOUT_CLIENT.search(message.text)
