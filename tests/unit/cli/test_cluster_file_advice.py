"""Following the advice for a mistake in a cluster file fixes it."""

import json
import re

import pytest
import yaml

from builders.spec_fields import SpecField, spec_fields
from builders.specs import cluster_spec
from holdfast.cli.files.spec_file import parse_cluster_spec
from holdfast.errors import InvalidInputError

FIELDS = list(spec_fields())
ETCD = "transport:\n  kind: etcd\n  endpoints: [https://192.0.2.10:2379]\n  credentials: holdfast/lab/etcd\n"
API = "transport:\n  kind: api\n  credentials: holdfast/lab/backup\n"
LAB = f"id: lab\ndriver: kubeadm\n{ETCD}"
# What a reader writes after each piece of advice that neither lists choices nor has an example.
WRITTEN = {
    "up to 48 lower-case letters, digits and hyphens": "a-1" * 16,
    "lower-case letters, digits, dots and hyphens": "cp-1.example",
    "lower-case letters, digits and hyphens": "user-1",
    '"SHA256:" followed by 43 characters': "SHA256:" + "a" * 43,
    "i-… for an EC2 instance": "i-0123456789abcdef0",
    "3 to 63 lower-case letters, digits, dots and hyphens": "a.b-1",
    "up to five slash-separated segments": "a/b.c/d_e/f-g/1",
    "a path in the bucket": "k3s snapshots/lab",
    "arn:aws:iam::ACCOUNT:role/NAME": "arn:aws:iam::123456789012:role/backup",
    "arn:aws:eks:REGION:ACCOUNT:cluster/NAME": "arn:aws:eks:eu-west-1:123456789012:cluster/shop",
    "2 to 1224 letters": "a1+=,.@:/_-",
    "2 to 64 letters": "a1+=,.@_-",
    "a key id or ARN": "arn:aws:kms:eu-west-1:123456789012:key/1234abcd",
    "a user name": "back_up.1-a",
    "an absolute path": "/home/ubuntu/kubeconfig",
    "a list of https://HOST:2379": "https://192.0.2.10:2379",
    "the name of a stored secret (holdfast/…)": "holdfast/lab/key",
    "the node's name": "cp-1",
    "the node's address": "192.0.2.10",
    "the jump host's address": "jump.example",
    "root, or a user": "root",
    "the cluster's endpoint": f"https://{'A1' * 16}.gr7.eu-west-1.eks.amazonaws.com",
}


def problems(text: str) -> list[str]:
    try:
        parse_cluster_spec(text, "lab.yaml")
    except InvalidInputError as error:
        return [line.split(": ", 1)[1] for line in error.message.splitlines()]
    return []


def problem_of(field: SpecField, value: object) -> str:
    """Return what is wrong with this field, or ""."""
    text = json.dumps(field.file_with([value] if field.is_list and value is not None else value))
    path = ".".join(map(str, field.path))
    lines = (line.partition(": ") for line in problems(text))
    return next((message for name, _, message in lines if name in (path, f"{path}.0")), "")


def advised_values(advice: str) -> list[object]:
    if example := re.search(r"for example (.+)", advice):
        return [yaml.safe_load(example[1])]
    if re.fullmatch(r"[\w-]+(, [\w-]+)* or [\w-]+", advice):
        return list(re.split(r", | or ", advice))
    return [next(value for start, value in WRITTEN.items() if advice.startswith(start))]


def test_every_field_accepts_the_form_that_its_error_advises() -> None:
    followed = set()
    for field in (each for each in FIELDS if not each.is_section):
        malformed, empty = (
            problem_of(field, "/ ?" if field.name != "own_snapshots.folder" else "/a"),
            problem_of(field, None),
        )
        assert "pattern" not in malformed, f"{field.name} needs a format in cli/files/cluster_hints.py"
        forms = [re.fullmatch(r"must be (.+)", malformed), re.fullmatch(r"is empty \((.+)\)", empty)]
        for advice in (form[1] for form in forms if form):
            if advice.startswith(("the endpoint that", "the cluster's certificateAuthority")):
                continue  # these name a command's output; tests of EKS use that
            for value in advised_values(advice):
                assert not problem_of(field, value), f"{field.name} refuses {value!r}, although it advises: {advice}"
                followed.add(field.name)
    assert {"transport.eks.arn", "storage.role.arn", "storage.encryption.kind", "capture_transport.kind"} < followed


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        (f"id: lab\ndriver: k8s\n{API}", "kubernetes"),
        (f"id: lab\ndriver: k8s\n{ETCD}", "kubeadm"),
        (f"id: lab\ndriver: kubernetes\n{API.replace('api', 'k8s')}", "api"),
        (f"id: lab\ndriver: kubeadm\n{API.replace('api', 'k8s')}  via: pod\n", "kubernetes"),
    ],
)
def test_a_suggestion_fits_the_rest_of_the_file(text: str, meant: str) -> None:
    (problem,) = problems(text)
    assert problem.endswith(f"(did you mean {meant}?)")
    assert not problems(text.replace("k8s", meant))


def test_a_managed_cluster_is_not_asked_for_the_credentials_of_etcd() -> None:
    (problem,) = problems(f"id: lab\ndriver: kubernetes\n{API.replace('api', 'kubernetes')}")
    assert "write kind: api" in problem
    assert "etcd_credentials" not in problem


def test_an_error_in_capture_transport_has_the_path_that_the_file_has() -> None:
    (problem,) = problems(f"{LAB}continuous: true\ncapture_{ETCD}  servername: etcd\n")
    assert problem == "capture_transport.servername: there is no such field (did you mean server_name?)"


def test_no_empty_section_means_off() -> None:
    # Without fields these two are on, with their defaults. A transport for captures has no sections of its own.
    sections = [each for each in FIELDS if each.is_section and each.name not in ("drill", "version_watch")]
    for field in (each for each in sections if not each.name.startswith("capture_transport.")):
        text = yaml.safe_dump(field.file_with(None)).replace(": null", ":  # commented out")
        assert any(line.startswith(f"{field.name}: is empty") for line in problems(text)), field.name
    assert not parse_cluster_spec(f"{LAB}drill:\nversion_watch:\n", "lab.yaml").drill.paused


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_an_empty_continuous_section_advises_both_ways_out(newline: str) -> None:
    (problem,) = problems(f"{LAB}continuous: \n  # every: 1m\n  # keep: 7d\n".replace("\n", newline))
    on, off = (parse_cluster_spec(LAB + each, "lab.yaml") for each in re.findall(r"write (continuous: \w+)", problem))
    assert (bool(on.continuous), bool(off.continuous)) == (True, False)


def test_the_nulls_of_an_exported_spec_are_accepted() -> None:
    assert parse_cluster_spec(cluster_spec().model_dump_json(), "lab.json") == cluster_spec()


@pytest.mark.parametrize(("on", "off"), [("on", "off"), ("Yes", "NO"), ("true", "false"), ("enabled", "disabled")])
def test_every_section_takes_the_same_words_for_on_and_off(on: str, off: str) -> None:
    for word, is_on in ((on, True), (off, False)):
        spec = parse_cluster_spec(f"{LAB}continuous: {word}\ndrill: {word}\n", "lab.yaml")
        assert (spec.continuous is not None, not spec.drill.paused) == (is_on, is_on)
    assert all("omit the section" in each for each in problems(f"{LAB}lock: {off}\ncapture_transport: {off}\n"))
