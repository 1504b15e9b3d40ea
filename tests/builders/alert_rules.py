"""The shipped alert rules, evaluated by promtool on the output of `holdfast status -o prometheus`."""

import re
import subprocess
from collections.abc import Mapping, Sequence
from datetime import datetime
from pathlib import Path

import pytest
import yaml
from prometheus_client.parser import text_string_to_metric_families

from builders.embedded import PROJECT

PROMTOOL = PROJECT / ".tools" / "promtool" / "promtool"
needs_promtool = pytest.mark.skipif(not PROMTOOL.exists(), reason="run `.ci/promtool.sh .tools/promtool`")
_RULES = PROJECT / "docs" / "examples" / "holdfast-alerts.yaml"
_WRITTEN_AT = "holdfast_status_timestamp_seconds{}"


def firing(metrics: str, folder: Path, now: datetime | None = None) -> set[str]:
    """Return the alerts that fire if these metrics stay for an hour. `now` is Prometheus's time, if it may differ."""
    written_at = _samples(metrics).get(_WRITTEN_AT, 0)
    return firing_in([metrics], folder, skew_s=round(written_at - now.timestamp()) if now else 0)


def firing_in(hours: Sequence[str], folder: Path, skew_s: int = 0) -> set[str]:
    """Return the alerts that fire at any time if node_exporter serves each text for an hour, and cron rewrites it."""
    samples = [_samples(each) for each in hours]

    def values(name: str, hour: int) -> str:
        if name not in samples[hour]:
            return "stale _x11"
        return f"{hour * 3600 + skew_s}+300x11" if name == _WRITTEN_AT else f"{samples[hour][name]}+0x11"

    names = {name for each in samples for name in each}
    series = {name: " ".join(values(name, hour) for hour in range(len(hours))) for name in names}
    return firing_for(series, folder, len(hours), "5m")


def firing_for(series: Mapping[str, str], folder: Path, hours: int = 1, interval: str = "1m") -> set[str]:
    """promtool is told to expect no alert, and names those that it got. It loads at most 10,000 samples at once."""
    end = f"{hours * 60 - 1}m"
    fired_at_all = f'max by (alertname) (max_over_time(ALERTS{{alertstate="firing"}}[{end}]))'
    case = {
        "interval": interval,
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [{"expr": fired_at_all, "eval_time": end, "exp_samples": []}],
    }
    test = {"rule_files": [str(_RULES)], "evaluation_interval": "5m", "tests": [case]}
    (folder / "rules-test.yaml").write_text(yaml.safe_dump(test))
    command = (PROMTOOL, "test", "rules", folder / "rules-test.yaml")
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    fired = set(re.findall(r'alertname="(\w+)"', done.stdout + done.stderr))
    assert bool(fired) == bool(done.returncode), done
    return fired


def _samples(metrics: str) -> dict[str, float]:
    found = {}
    for sample in (each for family in text_string_to_metric_families(metrics) for each in family.samples):
        labels = ",".join(f'{name}="{value}"' for name, value in sample.labels.items() if value)
        found[f"{sample.name}{{{labels}}}"] = sample.value
    return found
