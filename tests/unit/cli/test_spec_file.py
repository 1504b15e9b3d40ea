"""Every kind of error in a cluster file is reported with its position and a fix."""

from pathlib import Path

import pytest

from builders.messages import mentions
from holdfast.cli.files.spec_file import load_cluster_spec, parse_cluster_spec
from holdfast.common.schedules.schedule import schedule_request, watch_request
from holdfast.errors import InvalidInputError
from holdfast.models.cluster import EtcdTransport

EXAMPLE = Path(__file__).parents[3] / "docs" / "examples" / "cluster.yaml"
GOOD = """\
id: prod-1
driver: kubeadm
transport:
  kind: etcd
  endpoints:
    - https://10.0.0.1:2379
    - https://10.0.0.2:2379
  credentials: holdfast/prod-1/etcd
schedule:
  cron: "0 3 * * *"
  timezone: Europe/Berlin
retention:
  keep_last: 30
"""


def matches(line: str, expected: str) -> bool:
    """Return whether the line reports the expected mistake, in which " ... " stands for any wording."""
    start, *facts = f"cluster.yaml:{expected}".split(" ... ")
    return line.startswith(start) and mentions(line.removeprefix(start), *facts)


def mistakes(text: str) -> list[str]:
    with pytest.raises(InvalidInputError) as caught:
        parse_cluster_spec(text, "cluster.yaml")
    assert caught.value.code == "cluster_spec_invalid"
    assert "docs/reference/cluster.md" in caught.value.hint
    return caught.value.message.splitlines()


def changed(old: str, new: str) -> str:
    assert old in GOOD
    return GOOD.replace(old, new)


def test_documented_example_is_valid_and_has_a_schedule() -> None:
    spec = load_cluster_spec(EXAMPLE)
    request = schedule_request(spec)

    assert request is not None
    assert (spec.id, request.expression) == ("prod-frankfurt-1", "cron(0 0/6 * * ? *)")


def test_openshift_example_is_valid_and_has_a_version_watch() -> None:
    spec = load_cluster_spec(EXAMPLE.with_name("openshift.yaml"))
    watch = watch_request(spec)

    assert (spec.driver, spec.transport.kind) == ("openshift", "ssh")
    assert watch is not None
    assert watch.expression == "rate(1 hour)"


def test_valid_file_is_parsed() -> None:
    spec = parse_cluster_spec(GOOD, "cluster.yaml")

    assert isinstance(spec.transport, EtcdTransport)
    assert (spec.id, len(spec.transport.endpoints), spec.retention.keep_last) == ("prod-1", 2, 30)


def test_unquoted_words_stay_strings() -> None:
    """YAML 1.1 would read a boolean, a date and a number here."""
    for word in ("no", "2026-11-20", "1.5", "1_000", "0x1f", "12:30:45"):
        assert parse_cluster_spec(GOOD + f"description: {word}\n", "x").description == word


def test_quoted_numeric_id_is_accepted() -> None:
    assert parse_cluster_spec(changed("id: prod-1", 'id: "007"'), "x").id == "007"


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("driver:", "drivr:", "2:1: drivr: ... no such field ... driver?"),
        (
            "timezone:",
            "time-zone:",
            "11:3: schedule.time-zone: ... no such field ... timezone?",
        ),
        (
            "keep_last: 30",
            "keep_last: 30\n  zzz: 1",
            "14:3: retention.zzz: there is no such field (valid fields: keep_last, keep_days, ",
        ),
        ("keep_last: 30", "keep_last: many", "13:14: retention.keep_last: is not a number"),
        ("keep_last: 30", "keep_last: 0", "13:3: retention: at least one keep_ field"),
        ("keep_last: 30", "keep_last:", "13:13: retention.keep_last: is empty"),
        ("id: prod-1", "id: Prod_1", "1:5: id: ... 48 lower-case ... digits ... hyphens"),
        ("id: prod-1", "id: 123", "1:5: id: ... string ... quotes"),
        ("id: prod-1\n", "", "1:1: id: is missing (up to 48 lower-case letters"),
        (
            "  credentials: holdfast/prod-1/etcd\n",
            "",
            "4:3: transport.credentials: is missing (the name of a stored secret",
        ),
        (
            "id: prod-1",
            "```yaml\nid: prod-1",
            "1:1: ... YAML ... '`' ... remove",
        ),
        ("kubeadm", "kubadm", "2:9: driver: must be kubeadm, openshift, gke-onprem-admin, "),
        ("https://10.0.0.2", "http://10.0.0.2", "7:7: transport.endpoints.1: an etcd endpoint must start with https"),
        ("10.0.0.2:2379", "10.0.0.1:2379", "6:5: transport.endpoints: two endpoints are the same"),
        ("10.0.0.2:2379", "10.0.0.2", "7:7: transport.endpoints.1: an etcd endpoint must be https://HOST:PORT"),
        ("holdfast/prod-1/etcd", "prod-1/etcd", "8:16: transport.credentials: the secret's name must start"),
        ("Europe/Berlin", "Berlin", "11:13: schedule.timezone: 'Berlin' is not an IANA time zone"),
        ("  timezone", "  rate: 6 hours\n  timezone", "10:3: schedule: ... either cron or rate"),
        (
            '"0 3 * * *"',
            "*/15 * * * *",
            "10:10: ... YAML ... '/' ... values with *",
        ),
        ("transport:", "transport: etcd\nrest:", "3:12: transport: must be a mapping"),
        (
            "    - https://10.0.0.1:2379\n    - https://10.0.0.2:2379",
            "    https://10.0.0.1:2379",
            "6:5: transport.endpoints: must be a list",
        ),
        ("driver: kubeadm", "id: prod-2\ndriver: kubeadm", "2:1: 'id' is defined twice, first on line 1"),
        ("  cron:", "  paused: yes\n  paused: no\n  cron:", "11:3: 'paused' is defined twice, first on line 10"),
        ("driver: kubeadm", "driver: [kubeadm", "3:10: is not valid YAML: expected ',' or ']'"),
        ("driver: kubeadm", "\tdriver: kubeadm", "2:1: is not valid YAML: "),
        ("driver: kubeadm", "driver: &d kubeadm", "2:9: anchors and aliases (& and *) are not supported"),
        ("driver: kubeadm", "driver: *d", "2:9: anchors and aliases (& and *) are not supported"),
        ("driver: kubeadm", "driver: !!python/name:os.system x", "2:9: tags (!) are not supported"),
        ("driver: kubeadm", "<<: {driver: kubeadm}", "2:1: merge keys (<<) are not supported"),
        ("driver: kubeadm", "? [driver]\n: kubeadm", "2:3: a field name must be a string"),
        ("driver: kubeadm", "driver: kube\x00adm", "2:13: ... character ... not allow"),
        ("retention:", "---\nretention:", "12:1: ... second document ... each cluster"),
        (
            '"0 3 * * *"',
            "@daily",
            "10:9: ... YAML ... '@' ... put values",
        ),
        ('"0 3 * * *"', "\u201c0 3 * * *\u201d", "10:9: starts with a typographic quote"),
        ("  cron:", "  rate: 6\n  cron:", "10:9: schedule.rate: must be a string (for example 6 hours)"),
        (
            "  keep_last: 30",
            "  {keep_last: 1,000}",
            "13:17: retention.000: ... no such field ... comma",
        ),
        (
            "id: prod-1",
            "own_snapshots: {bucket: k3s, folder: /lab/, credentials: holdfast-store/lab}\nid: prod-1",
            "1:38: own_snapshots.folder: must be a path in the bucket",
        ),
        (
            "id: prod-1",
            "storage: {folder: /lab}\nid: prod-1",
            "1:19: storage.folder: must be up to five slash-separated segments",
        ),
        ("id: prod-1", "apiVersion: v1\nid: prod-1", "1:1: this looks like a Kubernetes resource"),
    ],
)
def test_error_is_shown_with_its_line_and_a_hint(old: str, new: str, expected: str) -> None:
    lines = mistakes(changed(old, new))
    assert any(matches(line, expected) for line in lines), lines


SSH = """\
id: prod-1
driver: kubeadm
transport:
  kind: ssh
  user: core
  credentials: holdfast/prod-1/ssh
  nodes:
    - name: n1
      host: 10.0.0.1
      host_keys: ["SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU"]
    - {name: n2, host: 10.0.0.2}
  jump:
    host: jump.example.com
"""
SSM = "id: a\ndriver: kubeadm\ntransport:\n  kind: ssm\n  nodes:\n    - {name: n1, instance: i-0123456789abcdef0}\n"
KUBERNETES = "id: a\ndriver: kubeadm\ntransport:\n  kind: kubernetes\n  via: pod\n  credentials: holdfast/a/api\n"
FINGERPRINT = "SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU"
KNOWN_OF_SSH = "kind, nodes, user, own_ssh, ssh_config, identity, credentials, jump, workers"


@pytest.mark.parametrize("text", [SSH, SSM, KUBERNETES])
def test_valid_file_of_each_transport_is_parsed(text: str) -> None:
    assert parse_cluster_spec(text, "cluster.yaml").transport.kind in text


@pytest.mark.parametrize(
    ("good", "old", "new", "expected"),
    [
        (
            SSH,
            "ssh\n  user",
            "shh\n  user",
            "4:9: transport.kind: ... etcd, ssh, ssm, kubernetes or api ... ssh?",
        ),
        (SSH, "kind: ssh", "kind: [ssh]", "4:9: transport.kind: must be etcd, ssh, ssm, kubernetes or api"),
        (SSH, "kind: ssh", "kind: telepathy", "4:9: transport.kind: must be etcd, ssh, ssm, kubernetes or api"),
        (SSH, "kind: ssh", "kind:", "4:8: transport.kind: is empty (etcd, ssh, ssm, kubernetes or api)"),
        (SSH, "  kind: ssh\n", "", "4:3: transport.kind: is missing (etcd, ssh, ssm, kubernetes or api)"),
        (SSH, "  user: core\n", "", "4:3: transport.user: ... missing ... root ... sudo"),
        (SSH, "user:", "user: core\n  usr:", "6:3: transport.usr: ... no such field ... user?"),
        (
            SSH,
            "user:",
            "user: core\n  zzz:",
            f"6:3: transport.zzz: there is no such field (valid fields: {KNOWN_OF_SSH})",
        ),
        (
            SSH,
            "host_keys",
            "hostkeys",
            "10:7: transport.nodes.0.hostkeys: ... no such field ... host_keys?",
        ),
        (SSH, ", host: 10.0.0.2", "", "11:7: transport.nodes.1.host: is missing (the node's address)"),
        (
            SSH,
            FINGERPRINT,
            "MD5:16:27:ac",
            '10:19: transport.nodes.0.host_keys.0: must be "SHA256:" followed by 43 characters, as ssh-keygen',
        ),
        (SSH, "10.0.0.1", "http://10.0.0.1", "9:13: transport.nodes.0.host: ... host name ... without"),
        (SSH, "n2", "n1", "8:5: transport.nodes: two nodes have the same name"),
        (SSH, "10.0.0.2", "10.0.0.1", "8:5: transport.nodes: two nodes are the same machine"),
        (
            SSH,
            "jump.example.com",
            "jump.example.com\n    prt: 22",
            "14:5: transport.jump.prt: there is no such field (did you",
        ),
        (
            SSH,
            "jump.example.com",
            "jump.example.com\n    port: 0",
            "14:11: transport.jump.port: input should be greater",
        ),
        (SSM, "i-0123456789abcdef0", "n1", "6:28: transport.nodes.0.instance: must be i-… for an EC2"),
        (
            SSM,
            "ssm\n",
            "ssm\n  credentials: holdfast/a/x\n",
            "5:3: transport.credentials: ... no such field ... : kind, nodes, tags, region, role)",
        ),
        (
            SSM,
            "nodes:\n    - {name: n1, instance: i-0123456789abcdef0}",
            "nodes: []",
            "5:10: transport.nodes: needs at least 1 entry",
        ),
        (SSM, "- {name: n1, instance: i-0123456789abcdef0}", "n1: x", "6:5: transport.nodes: must be a list"),
        (KUBERNETES, "via: pod", "via: ssh", "5:8: transport.via: must be port-forward, exec or pod"),
        (
            KUBERNETES,
            "  via: pod\n",
            "",
            "4:3: transport: etcd_credentials is required with `via: port-forward`",
        ),
        (
            KUBERNETES,
            "holdfast/a/api",
            "api",
            "6:16: transport.credentials: the secret's name must start with holdfast/",
        ),
    ],
)
def test_error_in_a_transport_is_reported_once_with_the_path_in_the_file(
    good: str, old: str, new: str, expected: str
) -> None:
    """Pydantic adds the transport's kind to its paths, and reports a list with invalid entries as too short."""
    assert old in good
    (line,) = mistakes(good.replace(old, new))
    assert matches(line, expected)


def test_too_many_nodes_are_refused() -> None:
    many = "".join(f"    - {{name: n{number}, instance: i-{number:017x}}}\n" for number in range(31))
    (line,) = mistakes(SSM.partition("    - ")[0] + many)
    assert line.startswith("cluster.yaml:6:5: transport.nodes: has 31 entries, at most 30")


def test_secret_pasted_as_the_kind_is_not_shown() -> None:
    assert "c2VjcmV0" not in "\n".join(mistakes(SSH.replace("kind: ssh", "kind: c2VjcmV0c2VjcmV0")))


@pytest.mark.parametrize(("text", "said"), [("", "empty"), ("# nothing\n", "empty"), ("- a\n", "must be a mapping")])
def test_file_without_fields_is_refused(text: str, said: str) -> None:
    assert said in mistakes(text)[0]


def test_all_errors_are_shown_at_once() -> None:
    lines = mistakes(
        changed("id: prod-1", "id: A").replace("kubeadm", "kubadm").replace("keep_last: 30", "keep_last: -1")
    )

    assert [line.split(": ")[0] for line in lines] == ["cluster.yaml:1:5", "cluster.yaml:2:9", "cluster.yaml:13:14"]


def test_schedule_error_keeps_its_own_code_only_if_it_is_the_only_error() -> None:
    bad = changed("0 3 * * *", "0 3 * *")
    with pytest.raises(InvalidInputError) as caught:
        parse_cluster_spec(bad, "cluster.yaml")
    assert (caught.value.code, caught.value.message.count("\n")) == ("cron_invalid", 0)
    assert caught.value.message.startswith("cluster.yaml:10:9: schedule.cron: cron '0 3 * *' has 4 fields")
    assert "five fields" in caught.value.message

    lines = mistakes(bad.replace("kubeadm", "kubadm"))
    assert [line.split(": ")[1] for line in lines] == ["driver", "schedule.cron"]


def test_pasted_secret_is_not_shown() -> None:
    pem = "|\n    -----BEGIN PRIVATE KEY-----\n    c2VjcmV0\n    -----END PRIVATE KEY-----"
    with pytest.raises(InvalidInputError) as caught:
        parse_cluster_spec(changed("holdfast/prod-1/etcd", pem), "cluster.yaml")

    assert mentions(caught.value.message, "cluster.yaml:8:16: transport.credentials:", "name", "secret")
    assert "c2VjcmV0" not in str(caught.value)
    assert caught.value.__context__ is None


@pytest.mark.parametrize("bomb", ["[" * 60_000, "{a: " * 20_000, "- " * 30_000])
def test_deeply_nested_file_is_refused_without_a_crash(bomb: str) -> None:
    assert mistakes(bomb)[0].endswith("levels deep")


def test_an_alias_bomb_is_refused_before_it_grows() -> None:
    lines = ["a0: &a0 [x]"] + [f"a{n}: &a{n} [{', '.join([f'*a{n - 1}'] * 9)}]" for n in range(1, 12)]

    assert "anchors" in mistakes("\n".join(lines))[0]


def test_very_long_number_is_parsed_as_a_string() -> None:
    assert "keep_last" in mistakes(changed("keep_last: 30", "keep_last: " + "9" * 50_000))[0]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("driver: kubeadm", "driver: kubeadm\nversion_watch: {every: 1 hour}"),
        ("driver: kubeadm", "driver: openshift\nversion_watch: {paused: true}"),
    ],
)
def test_unsupported_version_watch_is_an_error(old: str, new: str) -> None:
    """The first cluster has another distribution, and the second uses transport etcd."""
    with pytest.raises(InvalidInputError, match="version_watch requires driver openshift"):
        parse_cluster_spec(changed(old, new), "cluster.yaml")


@pytest.mark.parametrize("written", ["KUBEADM", "kubeadm.", "\uff4b\uff55\uff42\uff45\uff41\uff44\uff4d"])
def test_keyword_in_another_case_or_width_gets_a_suggestion(written: str) -> None:
    assert mistakes(changed("kubeadm", written))[0].endswith(
        "k3s, kubernetes, rancher or other (did you mean kubeadm?)"
    )


def test_rke_suggests_rke1() -> None:
    assert mistakes(changed("kubeadm", "rke"))[0].endswith("(did you mean rke1?)")


@pytest.mark.parametrize(("word", "paused"), [("off", True), ("No", True), ("false", True), ("on", False)])
def test_drills_can_be_switched_with_a_word(word: str, paused: bool) -> None:
    assert parse_cluster_spec(f"{GOOD}drill: {word}\n", "cluster.yaml").drill.paused is paused


def test_another_section_set_to_off_gets_a_hint() -> None:
    assert mistakes(f"{GOOD}lock: off\n")[0].endswith("(for no lock, omit the section)")


def test_only_a_store_outside_aws_may_have_capitals_in_its_region() -> None:
    store = f"{GOOD}own_snapshots:\n  bucket: snapshots\n  credentials: holdfast-store/own\n  region: RegionOne\n"
    own = parse_cluster_spec(f"{store}  endpoint: https://s3.example\n", "cluster.yaml").own_snapshots
    assert own is not None
    assert own.region == "RegionOne"
    assert "an AWS region is lower-case" in mistakes(store)[0]
