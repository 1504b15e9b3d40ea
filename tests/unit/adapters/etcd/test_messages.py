"""etcd's messages are converted to models, whichever fields the etcd version sends."""

from builders.etcd_facts import status
from holdfast.adapters.etcd import rpc_pb2 as rpc
from holdfast.adapters.etcd.messages import alarms_from, alarms_in_statuses, members_from, status_from
from holdfast.models.etcd import Alarm

ENDPOINT = "https://10.0.0.1:2379"


def test_ids_are_hexadecimal_as_etcdctl_prints_them() -> None:
    response = rpc.StatusResponse(header=rpc.ResponseHeader(member_id=0x8E9E05C52164694D), leader=0x8E9E05C52164694D)
    converted = status_from(ENDPOINT, response)
    assert converted.member_id == "8e9e05c52164694d"
    assert converted.is_leader


def test_leader_id_is_zero_without_a_leader() -> None:
    assert status_from(ENDPOINT, rpc.StatusResponse(errors=["etcdserver: no leader"])).leader_id == "0"


def test_fields_missing_before_etcd_3_4_fall_back_to_older_ones() -> None:
    converted = status_from(ENDPOINT, rpc.StatusResponse(version="3.3.18", db_size=100, raft_index=7))
    assert (converted.db_size_in_use, converted.raft_applied_index) == (100, 7)


def test_a_member_that_never_started_has_no_name() -> None:
    (member,) = members_from(rpc.MemberListResponse(members=[rpc.Member(id=1, peer_urls=["https://10.0.0.9:2380"])]))
    assert (member.member_id, member.name) == ("1", "")


def test_alarms_are_parsed_from_status_errors() -> None:
    texts = ("memberID:10501334649042878790 alarm:NOSPACE", "memberID:255 alarm:CORRUPT", "etcdserver: no leader")
    found = alarms_in_statuses([status(1).model_copy(update={"errors": texts})])
    assert found == {Alarm(member_id="91bc3c398fb3c146", kind="NOSPACE"), Alarm(member_id="ff", kind="CORRUPT")}


def test_alarm_list_and_status_errors_give_the_same_alarm() -> None:
    response = rpc.AlarmResponse(alarms=[rpc.AlarmMember(member_id=255, alarm=rpc.CORRUPT)])
    text = status(1).model_copy(update={"errors": ("memberID:255 alarm:CORRUPT ",)})
    assert alarms_from(response) == alarms_in_statuses([text])


def test_unknown_alarm_type_is_ignored() -> None:
    response = rpc.AlarmResponse.FromString(b"\x12\x04\x08\x01\x10\x09")
    assert alarms_from(response) == set()
