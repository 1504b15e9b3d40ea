"""A few cases of bench/salvage_faults.py: a real etcd under a real API server, a damaged database and no backup."""

from pathlib import Path

import pytest
from bench.salvage_faults import measure, summarize


@pytest.mark.timeout(600)
def test_no_result_claims_too_much_and_an_api_server_serves_the_rescue(tmp_path: Path) -> None:
    cases = list(measure(tmp_path, 1, 1, faults=("stale page", "lost meta pages", "truncated log"), writes=50))
    assert [("holdfast" in each.wrong, each.overclaims) for each in cases] == [(True, False)] * 3
    stopped = summarize(cases)["whole log, etcd does not start"]
    assert stopped["served"] == stopped["cases"]
    assert cases[1].wrong["holdfast"] <= cases[1].keys / 100
