"""Make sense of the log tails that health_logs.sh sends: each program's error, its digest and its restarts.

The lines are those of klog, zap (etcd), logrus (K3s, RKE2, containerd), Go's runtime and systemd.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from holdfast.formats.node_output.etcd_log import shows_other_cluster, shows_other_member, shows_slow_disk
from holdfast.models.health import HealthProbe, LogMessage, NodeClock, Program, TailLine

type _Lines = Sequence[TailLine]

# These are also read by awk, so they have no backslashes.
_UP = "ready to serve client requests|Started kubelet|Serving securely|is up and running|containerd successfully booted"
_AT_WORK = "Caches are synced.*garbage collector|Caches are synced|[Ss]uccessfully acquired lease"
_FATAL = (
    '^panic: .*|^fatal error: .*|^[Ee]rror: .*|"command failed".*|^containerd: .*|failed to verify flags.*'
    '|"Failed to (start ContainerManager|start cAdvisor|initialize internal modules|listen and serve)"'
    "|^flag provided but not defined.*|^invalid (boolean )?value .* for .*"
)
# The controller manager exits with these after it has taken the Lease, so serving again proves nothing yet.
_FATAL_AS_LEADER = (
    '"(Error starting controllers|Error building controller context|Unable to get any supported resources)'
)
_SIGNAL = "received signal; shutting down|Stopped listening on|received terminated signal"
_LOST_ELECTION = "[Ll]eaderelection lost"
_EXIT = "[Mm]ain process exited.*"
_COUNTER = "restart counter is at [0-9]+"
LOG_MARKS = f"{_UP}|{_AT_WORK}|{_FATAL}|{_FATAL_AS_LEADER}|{_SIGNAL}|{_LOST_ELECTION}|{_EXIT}|{_COUNTER}"
ENDED_BY_SIGNAL = "a signal stopped it"
ENDED_SILENTLY = "its log gave no reason, as when it is killed"

# Holdfast tests a port with plain HTTP, etcd through its gateway, and admission with objects of this name.
_OWN_PROBES = re.compile(
    r"does not look like a TLS handshake|an HTTP request to an HTTPS server|in gRPC-gateway proxy request"
    r"|holdfast-probe"
)
# Working programs log these too: kubelet about other pods, and a busy etcd about its requests.
_ROUTINE = re.compile(
    r'"Error syncing pod| pod="|MountVolume|UnmountVolume| for pod |Couldn\'t get (configMap|secret)'
    r"|request took too long|^request stats|Resetting endpoints for master service"
)
_FAILED_CONNECTION = re.compile(r"createTransport failed.*(x509|tls:|dial tcp [0-9])")
_VARIABLE_WORD = re.compile(r"\w*\d\w*")
_MAX_MESSAGES = 4
# Messages that begin with as many equal characters are variants, which give way to other messages.
_OPENING = 30
_RECENT_S = 900
# A process that is younger may be about to crash again.
SETTLED_S = 30
# A program is in a loop if it has been restarted this often, and its last two starts were at most this far apart.
_MIN_RESTARTS, _MAX_CYCLE_S = 3, 600
# Fewer are enough if something else ends it.
_MIN_KILLS = 2
# The longest pause of kubelet between two runs, and the time that a node takes to start its programs.
_BACK_OFF_S, _BOOT_S = 300, 60
# Ages are whole seconds, and are not measured at one moment.
_SLACK_S = 2


def read_logs(probe: HealthProbe, *, etcd_responds: bool, service_is_etcd: bool = False) -> HealthProbe:
    """Return the report with each program's fields in place of the tails."""
    clock = probe.clock
    if clock is None:  # a stored report may lack it
        return probe
    programs = {
        name: _read_program(program, sorted(probe.tails.get(program.source, ())), clock)
        for name, program in probe.programs.items()
    }
    etcd, service = programs.get("etcd", Program()), programs.get("service", Program())
    # RKE2 opens the data before it starts the pod.
    if service_is_etcd and etcd.state == "stopped" and service.is_fatal and not etcd.is_fatal:
        etcd = etcd.model_copy(update={"log": service.log, "is_fatal": True, "messages": service.messages})
        programs["etcd"] = etcd
    changes = {
        "programs": programs,
        "etcd_log": "" if etcd_responds else etcd.log,
        "service_log": service.log if probe.service == "down" else "",
        "tails": {},
        "clock": None,
    }
    return probe.model_copy(update=changes)


def _read_program(program: Program, tail: _Lines, clock: NodeClock) -> Program:
    is_pod = program.source.startswith("pod ")
    if program.source.startswith("docker "):  # a container does not know the host's time zone
        clock = clock.model_copy(update={"zone": "+0000"})
    lines = [line for line in tail if not _OWN_PROBES.search(line.text)]
    restarts = program.restarts if is_pod else _restarts_by_systemd(lines)
    last_end = _last_end(program, lines, clock)
    min_restarts = _MIN_KILLS if last_end in (ENDED_BY_SIGNAL, ENDED_SILENTLY) else _MIN_RESTARTS
    looping_s = _looping_s(program, lines, clock) if restarts >= min_restarts else 0
    current = lines
    if is_pod and program.age_s >= SETTLED_S and program.pid:
        current = [line for line in lines if line.run == tail[-1].run]
    fatal = _fatal_error(current)
    current = _after(_UP, current)
    changes = {
        "log": fatal or _last_error(current),
        "is_fatal": bool(fatal),
        "messages": _digest(lines if looping_s else _after(_AT_WORK, current), fatal, clock),
        "restarts": restarts,
        "last_end": last_end,
        "looping_s": looping_s,
    }
    return program.model_copy(update=changes)


def _matching(pattern: str, lines: _Lines) -> list[TailLine]:
    return [line for line in lines if re.search(pattern, line.text)]


def _after(pattern: str, lines: _Lines) -> list[TailLine]:
    """Return the lines that follow the last one with the pattern."""
    start = max((line.number for line in _matching(pattern, lines)), default=0)
    return [line for line in lines if line.number > start]


def _fatal_error(lines: _Lines) -> str:
    """Return the error that has ended the program since it was last up, or ""."""
    errors = [line.text for line in _after(_UP, lines) if line.level == "F" or re.search(_FATAL, line.text)]
    # The line before this panic has the reason, which may be only a permission.
    if len(errors) > 1 and errors[-2].startswith("failed to open database: ") and errors[-1].startswith("panic: "):
        return errors[-2]
    as_leader = _matching(_FATAL_AS_LEADER, _after("garbage collector$", lines))
    return next(reversed(errors or [line.text for line in as_leader]), "")


def _last_error(lines: _Lines) -> str:
    """Return the error on which the rules decide. What a controller was denied before it began to work is over."""
    lines = _after(_AT_WORK, lines)
    texts = [_with_own_id(line) for line in lines if _is_error(line) or _has_own_id(line)]
    mismatches = [text for text in texts if shows_other_cluster(text) or shows_other_member(text)]
    slow = [_with_fields(line) for line in lines if shows_slow_disk(line.text)]
    return "; ".join((mismatches or texts)[-1:] + slow[-1:])  # timeouts only follow from a mismatch


def _is_error(line: TailLine) -> bool:
    return (line.level == "E" or _FAILED_CONNECTION.search(line.text) is not None) and not _ROUTINE.search(line.text)


def _fields(line: TailLine) -> dict[str, str]:
    return {name: value for name, _, value in (field.partition("=") for field in line.fields.split())}


def _has_own_id(line: TailLine) -> bool:
    fields = _fields(line)
    is_same = fields.get("remote-peer-id-from", "?") == fields.get("local-member-id")
    return is_same and "failed to find remote peer" in line.text


def _with_own_id(line: TailLine) -> str:
    return f"{line.text}: that peer has the id of this member" if _has_own_id(line) else line.text


def _with_fields(line: TailLine) -> str:
    took = _fields(line).get("took")
    return f"{line.text}: took {took}" if took else _with_own_id(line)


def _digest(lines: _Lines, fatal: str, clock: NodeClock) -> tuple[LogMessage, ...]:
    """Return the few messages to read first: the fatal error, then recent errors, then recent warnings."""
    counts = Counter[str]()
    last_lines: dict[str, TailLine] = {}
    for line in _complaints(lines, fatal):
        counts[_shape(line)] += line.repeats
        last_lines[_shape(line)] = line

    def rank(line: TailLine) -> tuple[bool, bool, int]:
        return line.text == fatal, line.level != "W" or shows_slow_disk(line.text), line.number

    ranked = sorted(last_lines.values(), key=rank, reverse=True)
    recent = [line for line in ranked if line.text == fatal or (_age_s(line, clock) or 0) < _RECENT_S]
    unusual = [line for line in recent if line.text == fatal or not _ROUTINE.search(line.text)]
    chosen = _variants_last(unusual or recent or ranked[:1])[:_MAX_MESSAGES]
    return tuple(
        LogMessage(text=_with_fields(line), count=counts[_shape(line)], age_s=_age_s(line, clock)) for line in chosen
    )


def _complaints(lines: _Lines, fatal: str) -> Iterator[TailLine]:
    """Yield the warnings and errors, except those of a shutdown."""
    shutdowns = {line.run: line.number for line in reversed(_matching(_SIGNAL, lines))}
    for line in lines:
        is_part_of_shutdown = line.number > shutdowns.get(line.run, line.number)
        if line.text == fatal or not (line.level == "I" or is_part_of_shutdown):
            yield line


def _shape(line: TailLine) -> str:
    """Return the text without its numbers, addresses and ids."""
    return _VARIABLE_WORD.sub("", line.text)


def _variants_last(lines: _Lines) -> list[TailLine]:
    firsts: dict[str, TailLine] = {}
    for line in lines:
        firsts.setdefault(_shape(line)[:_OPENING], line)
    return [*firsts.values(), *(line for line in lines if line not in firsts.values())]


def _age_s(line: TailLine, clock: NodeClock) -> int | None:
    now = datetime.fromtimestamp(clock.now, UTC)
    with suppress(ValueError, OverflowError):
        return max(0, int((now - _time_of(line.stamp, now, clock.zone)).total_seconds()))
    return None


def _time_of(stamp: str, now: datetime, zone: str) -> datetime:
    """Parse RFC 3339, or klog's local time, which has no year. Raises ValueError."""
    if "T" in stamp:
        time = datetime.fromisoformat(stamp)
        return time if time.tzinfo else time.replace(tzinfo=UTC)
    latest = now + timedelta(days=1)
    time = datetime.strptime(f"{latest.year}{stamp.partition('.')[0]}{zone}", "%Y%m%d %H:%M:%S%z")
    return time if time < latest else time.replace(year=latest.year - 1)


def _restarts_by_systemd(lines: _Lines) -> int:
    counters = _matching(f"^{_COUNTER}$", lines)
    return int(counters[-1].text.split()[-1][:9]) if counters else 0


def _looping_s(program: Program, lines: _Lines, clock: NodeClock) -> int:
    """Return the age of the last run but one, if both came up, and the last has not outlived the other.

    A program whose runs fail before they come up has a fatal error instead, and is well once one gets further.
    """
    came_up = {line.run: _age_s(line, clock) for line in _matching(_UP, lines)}
    ages = sorted(age for age in came_up.values() if age is not None)
    is_running = program.state == "running" and program.pid != 0
    if is_running and not (ages and ages[0] <= program.age_s + _SLACK_S):  # it is on its way up
        ages.insert(0, program.age_s)
    if len(ages) < 2:
        return 0
    latest, former = ages[:2]
    cycle_s = former - latest
    is_first_since_boot = clock.uptime_s - former < _BOOT_S < cycle_s
    is_due = latest < cycle_s + 2 * SETTLED_S + (0 if is_running else _BACK_OFF_S)
    return max(former, 1) if cycle_s <= _MAX_CYCLE_S and is_due and not is_first_since_boot else 0


def _last_end(program: Program, lines: _Lines, clock: NodeClock) -> str:
    """Return how the last finished run ended, or "" if the log does not reach back that far."""
    runs = _by_run(lines)
    if not program.source.startswith("pod "):
        exits = _matching(f"^{_EXIT}", lines)
        return f"systemd reports {exits[-1].text.partition(', ')[2]}" if exits else ""
    has_current = bool(runs) and program.state != "stopped" and _is_current(runs[-1], program, clock)
    finished = runs[:-1] if has_current else runs
    if not finished:
        return ""
    if fatal := _fatal_error(finished[-1]):
        return f"it failed: {fatal}"
    if _matching(_LOST_ELECTION, finished[-1]):
        return "it lost its leader election"
    return ENDED_BY_SIGNAL if _matching(_SIGNAL, _after(_UP, finished[-1])) else ENDED_SILENTLY


def _is_current(run: _Lines, program: Program, clock: NodeClock) -> bool:
    """A run that has only just begun may have logged nothing that the node sends."""
    return (_age_s(run[0], clock) or 0) <= program.age_s + _SLACK_S


def _by_run(lines: Iterable[TailLine]) -> list[list[TailLine]]:
    runs: dict[int, list[TailLine]] = {}
    for line in lines:
        runs.setdefault(line.run, []).append(line)
    return list(runs.values())
