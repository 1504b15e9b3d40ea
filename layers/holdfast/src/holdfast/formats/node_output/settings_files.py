"""Find the settings that a restore may change, in the files that a survey reports (node_scripts/redact.sh)."""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Any

from yaml import Node, ScalarNode

from holdfast.errors import PermanentError
from holdfast.formats.node_output.redacted import TOO_LARGE, RedactedFile
from holdfast.formats.node_output.yaml_places import Document, child, elements, fields, scalar
from holdfast.models.settings import HIDDEN, NodeSettings, Setting, SettingsFile

PEER_URLS, INITIAL_CLUSTER, CLUSTER_STATE = "initial-advertise-peer-urls", "initial-cluster", "initial-cluster-state"
FORCED = "force-new-cluster"
# The whole flag, with its dash or comma in a pod's command, so that an empty text removes it.
FORCED_ITEM = f"--{FORCED}"
OWN_HOSTS = re.compile(
    r".*(listen|advertise)-[a-z-]*urls|.*(advertise|bind)-address(\.endpoint)?|host|etcdctl-endpoints"
)
_CONTROL_PLANE = re.compile(
    rf"{OWN_HOSTS.pattern}|name|initial-cluster(-state)?|{FORCED}|etcd-servers(-overrides)?|"
    r"(peer-|tls-(private-)?)?(cert|key)-file|audit-log-path"
)
RESOLVER = "resolv-conf"
# The flags that name files which kubelet needs, each with its place in kubelet's configuration, if it has one.
KUBELET_FILES = {
    RESOLVER: ("resolvConf",),
    "client-ca-file": ("authentication", "x509", "clientCAFile"),
    "tls-cert-file": ("tlsCertFile",),
    "tls-private-key-file": ("tlsPrivateKeyFile",),
    "image-credential-provider-config": (),
    "image-credential-provider-bin-dir": (),
}
_KUBELET = re.compile(
    rf"node-(ip|labels)|(healthz-bind-)?address|hostname-override|provider-id|{'|'.join(KUBELET_FILES)}"
)
_KUBELET_KEYS = {"address": "address", "healthzBindAddress": "healthz-bind-address", "providerID": "provider-id"}
# A flag or a variable in a systemd unit or an environment file. Only a comma continues a value that has no quotes.
_OPTION = re.compile(
    r"""
    (?: ^ | (?<=[\s"'=]) )
    (?: --?(?P<flag>[a-z][a-z-]*) (?: = | ["']? (?:[ \t]|\\\r?\n)+ (?=\\?["'][^-]|[^-\s"'\\]) )
      | ^ (?P<spaced>ETCD[A-Z_]+) = [ \t]+ (?=[^\s\\#])
      | (?P<variable>ETCD[A-Z_]+|NODE_IP) = )
    (?P<quote> \\?["'] (?!\s) )?
    (?P<value> (?(quote) [^"']*? (?=(?P=quote)) | (?: [^\s"'\\] | (?<=,) (?:[ ]+|\\\r?\n[ \t]*) (?![-\\]) )* ) )
    """,
    re.MULTILINE | re.VERBOSE,
)
_FORCED_FLAG = re.compile(rf"{FORCED_ITEM}(?:=(\w+))?(?![\w=-])")
_ORIGIN = re.compile(r"https?://[\w.:\[\]-]+")
_ADDRESS = re.compile(r"(?<=://)\[?[\w.:-]+(\]:[0-9]+)?|(?<![\w.:-])[0-9a-f]*([.:][0-9a-f]*){2,}(?![\w.:-]|/[0-9])")


def read_settings(output: Mapping[str, str], kind_of: Callable[[str, str], str]) -> NodeSettings | None:
    """Parse a survey's files. Return None for the survey of an earlier release.

    `kind_of` returns a file's kind, given its section's label and its path, or "" to skip it.
    """
    if "settings" not in output:
        return None
    files = []
    for name, section in output.items():
        label, _, path = name.partition(" ")
        if path.startswith("/") and (kind := kind_of(label, path)):
            files.append(read_settings_file(path, kind, section, is_yaml=label not in ("options", "addresses")))
    needed = tuple(each for each in files if each.is_of_use)
    return NodeSettings(files=needed, is_complete=output["settings"] == "complete")


@lru_cache(maxsize=128)  # a node reports the same files in every survey
def read_settings_file(path: str, kind: str, section: str, *, is_yaml: bool = True) -> SettingsFile:
    redacted = RedactedFile.read(section)
    described: dict[str, Any] = {"path": path, "kind": kind}
    if all(line.lstrip().startswith("#") for line in redacted.text.split("\n") if line.strip("- \t\r")):
        return SettingsFile(**described)
    # etcd's --config-file is among its unit's files.
    is_yaml |= kind == "etcd" and re.search(rf"{PEER_URLS}[\"']? *:", redacted.text) is not None
    if is_yaml or redacted.text == TOO_LARGE:
        try:
            document = Document(path, redacted.text)
        except PermanentError:
            return SettingsFile(**described, is_unreadable=True)
        found = _YAML_READERS[kind](document)
        described |= _describe_pod(document.root) if kind == "pod" else {}
    else:
        found = _addresses(redacted.text) if kind == "addresses" else _options(redacted.text, kind)
    shift = redacted.offset
    settings = tuple(dict.fromkeys(each._replace(start=each.start + shift, end=each.end + shift) for each in found))
    return SettingsFile(**described, size=redacted.size, digest=redacted.digest if settings else "", settings=settings)


def _describe_pod(pod: Node) -> dict[str, Any]:
    volumes = [child(each, "hostPath") for each in elements(child(pod, "spec", "volumes"))]
    mounts = (f"{scalar(each, 'type') or '-'} {scalar(each, 'path').rstrip('/')}" for each in volumes)
    containers = elements(child(pod, "spec", "containers"))
    words = (word for each in containers for part in ("command", "args") for word in elements(child(each, part)))
    return {
        # Without quotes, a flag that ends in a colon is a mapping, and kubelet rejects the pod.
        "is_unreadable": not all(isinstance(each, ScalarNode) for each in words),
        "pod": scalar(pod, "metadata", "name"),
        "containers": tuple(scalar(each, "name") for each in containers),
        "mounts": tuple(each for each in mounts if re.fullmatch(r"[\w-]+ /[!-~]*", each)),
    }


def _pod(document: Document) -> Iterable[Setting]:
    annotations = child(document.root, "metadata", "annotations")
    names = [key.value for key, _ in fields(annotations) if OWN_HOSTS.fullmatch(key.value)]
    found = [each for name in names for each in document.at(name.rpartition("/")[2], annotations, name)]
    for container in elements(child(document.root, "spec", "containers")):
        found += _flags(document, container)
        actions = (action for _, probe in fields(container) for _, action in fields(probe))
        found += (each for action in actions for each in document.at("host", action, "host"))
    return [each for each in found if each.value not in ("127.0.0.1", "0.0.0.0", "::1")]  # noqa: S104


def _flags(document: Document, container: Node) -> list[Setting]:
    lists = filter(None, (child(container, "command"), child(container, "args")))
    words = [(word, parent) for parent in lists for word in elements(parent)]
    found, places = [], []
    for index, (word, parent) in enumerate(words):
        flag, equals, value = scalar(word).partition("=")
        name = flag.lstrip("-")
        if name == flag or not _CONTROL_PLANE.fullmatch(name):
            continue
        if name == FORCED:
            found.append(document.whole_item(FORCED_ITEM, value or "true", word, parent))
        elif equals:
            found.append(document.setting(name, word, parent, f"{flag}="))
        elif index + 1 < len(words):
            found.append(document.setting(name, *words[index + 1]))
        if name == PEER_URLS:
            places = [document.new_item(each, word, parent, f"--{each}=") for each in (INITIAL_CLUSTER, CLUSTER_STATE)]
    return _with_places(found, places)


def _with_places(found: list[Setting], places: Iterable[Setting]) -> list[Setting]:
    names = {each.name for each in found}
    return [*found, *(each for each in places if each.name not in names)]


def kubeconfig_settings(document: Document) -> Iterator[Setting]:
    """Yield the current context's server and client certificate, and the names that a kubelet's user has."""
    root = document.root
    context = _entry(root, "context", scalar(root, "current-context"))
    for server in document.at("server", _entry(root, "cluster", scalar(context, "cluster")), "server"):
        if HIDDEN not in (server.value or ""):
            yield server
        elif origin := _ORIGIN.search(document.text, server.start, server.end):  # the hidden path stays in place
            yield Setting("server", origin[0], *origin.span())
    user = _entry(root, "user", scalar(context, "user"))
    for key, _ in fields(user):
        if user and (name := key.value.removesuffix("-data")) in ("client-certificate", "client-key"):
            for setting in document.at(name, user, key.value):
                # A path takes the place of the embedded data, under another key.
                lead = f'"{name}": ' if key.style else f"{name}: "
                embedded = setting._replace(value="", start=key.start_mark.index, lead=lead)
                yield setting if name == key.value else embedded
    entries = (*elements(child(root, "contexts")), *elements(child(root, "users")))
    places = [(root, "current-context"), *((each, "name") for each in entries)]
    for mapping, field in (*places, *((child(each, "context"), "user") for each in entries)):
        yield from (each for each in document.at("user", mapping, field) if "system:node:" in (each.value or ""))


def _entry(root: Node, kind: str, name: str) -> Node | None:
    """Without a context, as in cluster-info, clients take the first entry."""
    entries = (each for each in elements(child(root, f"{kind}s")) if not name or scalar(each, "name") == name)
    return child(next(entries, None), kind)


def _kubelet(document: Document) -> Iterable[Setting]:
    found = [each for key, name in _KUBELET_KEYS.items() for each in document.at(name, document.root, key)]
    for name, keys in KUBELET_FILES.items():
        found += document.at(name, child(document.root, *keys[:-1]), keys[-1]) if keys else ()
    return [each for each in found if each.value != "127.0.0.1"]


def _etcd(document: Document) -> Iterable[Setting]:
    root = document.root
    found: list[Setting] = []
    places = []
    for key, _ in fields(root):
        found += document.at(key.value, root, key.value) if _CONTROL_PLANE.fullmatch(key.value) else ()
        if key.value == PEER_URLS:
            places = [document.new_key(each, key, root, each) for each in (INITIAL_CLUSTER, CLUSTER_STATE)]
    for prefix, section in (("", "client-transport-security"), ("peer-", "peer-transport-security")):
        for name in ("cert-file", "key-file"):
            found += document.at(prefix + name, child(root, section), name)
    return _with_places(found, places)


def _options(text: str, kind: str) -> Iterable[Setting]:
    """Read a systemd unit or an environment file. The filter has hidden its comments."""
    found, places = [], []
    for match in _OPTION.finditer(text):
        name = match["flag"] or (match["variable"] or match["spaced"]).removeprefix("ETCD_").lower().replace("_", "-")
        if (_KUBELET if kind == "kubelet" else _CONTROL_PLANE).fullmatch(name) and not match[0].startswith(FORCED_ITEM):
            lead = " " if match[0] == f"--{name} {match['value']}" else ""
            found.append(Setting(name, match["value"], match.start("value") - len(lead), match.end(), lead=lead))
        if name == PEER_URLS:
            places = [_new_option(each, match) for each in (INITIAL_CLUSTER, CLUSTER_STATE)]
    found += (Setting(FORCED_ITEM, each[1] or "true", *each.span()) for each in _FORCED_FLAG.finditer(text))
    if flags := re.search(r"^KUBELET_\w+_ARGS=[\"']?", text, re.MULTILINE):
        places = [Setting("hostname-override", None, flags.end(), flags.end(), lead="--hostname-override=", trail=" ")]
    return _with_places(found, places)


def _new_option(name: str, model: re.Match[str]) -> Setting:
    """Return the place before another option, in the same syntax."""
    start = model.start()
    before = model.string[:start]
    holds_all_flags = model["flag"] and before[:-1].endswith("=")
    if before.endswith(("'", '"')) and not holds_all_flags:
        start -= 1
    if model["flag"]:
        return Setting(name, None, start, start, lead=f"--{name}=", trail=" ")
    previous, _, line = before.rpartition("\n")
    is_own_line = line.strip() in ("", HIDDEN * len("export")) and not previous.rstrip().endswith("\\")
    line_break = "\r\n" if "\r\n" in model.string else "\n"
    trail = line_break + ("export " if line.strip() else line) if is_own_line else " "
    return Setting(name, None, start, start, lead=f"ETCD_{name.upper().replace('-', '_')}=", trail=trail)


def _addresses(text: str) -> Iterable[Setting]:
    """An address can replace another in any syntax, so these files need no parser."""
    found = (Setting("address", match[0], *match.span()) for match in _ADDRESS.finditer(text))
    return [each for each in found if not (each.value or "").startswith(("127.0.0.1:", "0.0.0.0"))]  # noqa: S104


_YAML_READERS: dict[str, Callable[[Document], Iterable[Setting]]] = {
    "pod": _pod,
    "kubeconfig": kubeconfig_settings,
    "kubelet": _kubelet,
    "etcd": _etcd,
}
