"""The fleet page is self-contained and small enough for browsers. tests/page checks it in a real browser."""

import re
from base64 import b64encode
from hashlib import sha256

from builders.fleet_history import fleet
from holdfast.fleet.pages.fleet import fleet_page
from holdfast.fleet.pages.markup import Markup, element, user_text
from holdfast.fleet.status.report import MAX_CLUSTERS, fleet_report
from holdfast.models.report import FleetReport


def test_content_policy_allows_only_the_inline_style_and_script() -> None:
    page = fleet_page(fleet_report(fleet(1)))
    (policy,) = re.findall(r'http-equiv="Content-Security-Policy" content="([^"]+)"', page)
    hashes = {
        kind: b64encode(sha256(text.encode()).digest()).decode()
        for kind, text in re.findall(r"<(style|script)[^>]*>(.*?)</\1>", page, re.DOTALL)
    }
    assert policy.replace("&#x27;", "'") == (
        f"default-src 'none'; style-src 'sha256-{hashes['style']}'; script-src 'sha256-{hashes['script']}'; "
        "base-uri 'none'; form-action 'none'"
    )
    assert re.findall(r'(?:src|href)="(?!#)[^"]*"|\son[a-z]+=|style="|https?:', page) == []


def test_empty_fleet_shows_how_to_register_a_cluster() -> None:
    empty = FleetReport(checked_at=fleet_report(fleet(0)).checked_at, clusters=())
    assert "No cluster is registered" in fleet_page(empty)
    assert "holdfast cluster init" in fleet_page(empty)


def test_page_of_the_largest_fleet_is_small_enough_for_browsers() -> None:
    report = fleet_report(fleet(1))
    clusters = report.clusters * 25
    size = len(fleet_page(report.model_copy(update={"clusters": clusters})).encode())
    assert size / len(clusters) * MAX_CLUSTERS < 16e6


def test_only_markup_objects_are_left_unescaped() -> None:
    assert element("b", "<i>", Markup("<i>"), title='"&') == '<b title="&quot;&amp;">&lt;i&gt;<i></b>'
    assert element("input", hidden=True, checked=False) == "<input hidden>"
    assert user_text("see prod-1 now") == 'see <span class="whole">prod-1</span> now'
    assert user_text("\u05d0\u202e") == "<bdi>\u05d0\N{REPLACEMENT CHARACTER}</bdi>"
