"""etcd_facts.sh on an OpenShift host. etcdctl runs in the member's pod, which configures it through variables."""

from collections.abc import Iterator
from pathlib import Path
from typing import get_args

import pytest

from builders.node_queries import NodeShell, etcd_configured_by_env
from builders.shell import Shell
from holdfast.distributions.kubeadm.distribution import Kubeadm
from holdfast.distributions.openshift.distribution import OpenShift
from holdfast.errors import PermanentError, TransientError
from holdfast.models.node import EtcdLayout

OPENSHIFT = OpenShift()


@pytest.fixture(scope="module")
def member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    with etcd_configured_by_env(tmp_path_factory.mktemp("member")) as (_, environment):
        yield environment


@pytest.fixture(params=[shell for shell in get_args(Shell) if shell != "bash"])
def shell(request: pytest.FixtureRequest) -> Shell:
    found: Shell = request.param
    return found


def layout(member: dict[str, str]) -> EtcdLayout:
    """Return a layout with host paths, which do not exist in the container."""
    return EtcdLayout(
        name="master-0",
        data_dir="/var/lib/etcd",
        host_data_dir="/var/lib/etcd",
        client_urls=(member["ETCD_ADVERTISE_CLIENT_URLS"],),
        ca="/not/in/the/container/ca.crt",
        cert="/not/in/the/container/peer.crt",
        key="/not/in/the/container/peer.key",
        container=True,
        namespace="openshift-etcd",
    )


def host(
    folder: Path, shell: Shell, member: dict[str, str], *, namespace: str = "openshift-etcd", container: str = "etcd"
) -> NodeShell:
    """Return a host whose crictl lists one container, and runs commands in it with the pod's variables."""
    asker = NodeShell(folder, shell)
    crictl = folder / "bin/crictl"
    crictl.write_text(
        f"""#!/bin/sh
case $1 in
ps) case " $* " in *" --name ^{container}\\$ --label io.kubernetes.pod.namespace={namespace} "*) echo c0ffee ;; esac ;;
exec)
	[ "$2" = c0ffee ] || exit 1
	shift 2
	exec env ETCDCTL_API=3 ETCDCTL_CACERT={member["ETCD_TRUSTED_CA_FILE"]} ETCDCTL_CERT={member["ETCD_CERT_FILE"]} \\
		ETCDCTL_KEY={member["ETCD_KEY_FILE"]} ETCDCTL_ENDPOINTS=https://127.0.0.1:1,https://127.0.0.1:2 "$@"
	;;
esac
"""
    )
    crictl.chmod(0o755)
    return asker


def test_member_is_queried_with_the_variables_of_its_pod(tmp_path: Path, shell: Shell, member: dict[str, str]) -> None:
    etcd_layout = layout(member)
    result = host(tmp_path / "host", shell, member).run(OPENSHIFT.etcd_facts(etcd_layout))
    facts = OPENSHIFT.read_etcd_facts("master-0", result, etcd_layout)
    assert facts.status.is_leader
    assert [(each.member_id, each.name) for each in facts.members] == [(facts.status.member_id, "outside-1")]
    assert (facts.alarms, facts.notes) == ((), ())


@pytest.mark.parametrize("container", ["etcdctl", "etcd"], ids=["etcd run by Pacemaker", "a restore pod"])
def test_member_is_queried_in_whichever_container_has_etcdctl(
    tmp_path: Path, member: dict[str, str], container: str
) -> None:
    etcd_layout = layout(member)
    result = host(tmp_path / "host", "dash", member, container=container).run(OPENSHIFT.etcd_facts(etcd_layout))
    assert OPENSHIFT.read_etcd_facts("master-0", result, etcd_layout).status.is_leader


def test_etcdctl_in_the_pod_refuses_certificate_arguments(tmp_path: Path, member: dict[str, str]) -> None:
    """The flags that work for kubeadm's members conflict with the pod's variables."""
    kubeadm_layout = layout(member).model_copy(update={"namespace": "kube-system"})
    asker = host(tmp_path / "host", "dash", member, namespace="kube-system")
    with pytest.raises(PermanentError, match="is shadowed by corresponding command-line flag"):
        OPENSHIFT.read_etcd_facts("master-0", asker.run(Kubeadm().etcd_facts(kubeadm_layout)), kubeadm_layout)


def test_container_in_another_namespace_is_not_the_member(tmp_path: Path, member: dict[str, str]) -> None:
    etcd_layout = layout(member)
    asker = host(tmp_path / "host", "dash", member, namespace="other-namespace")
    with pytest.raises(TransientError) as caught:
        OPENSHIFT.read_etcd_facts("master-0", asker.run(OPENSHIFT.etcd_facts(etcd_layout)), etcd_layout)
    assert caught.value.code == "node_etcd_not_running"


def test_endpoint_variable_selects_the_member_without_a_shell(member: dict[str, str]) -> None:
    etcd_layout = layout(member)
    url = etcd_layout.client_urls[0]
    assert OPENSHIFT.etcdctl(etcd_layout, "version") == ("env", f"ETCDCTL_ENDPOINTS={url}", "etcdctl", "version")
    assert OPENSHIFT.etcd_exec(etcd_layout)["status"][:3] == ("env", f"ETCDCTL_ENDPOINTS={url}", "etcdctl")
