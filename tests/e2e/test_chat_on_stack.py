"""`/holdfast` on the deployed product: API Gateway, the endpoint, the worker and their permissions.

The AWS CLI runs the commands that Amazon Q would run. Nothing here reaches Slack: the response URL is not a Slack URL
and the stored secret has no bot token, so these tests also cover a Slack outage. Tests that need Slack's responses run
the worker in process, with its own role and a Slack double.
"""

import json
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from awscli.clidriver import create_clidriver
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.exceptions import ClientError

from builders.amazon_q import command_line
from builders.changes import restore_plan
from builders.chat_site import ANNA, BEN, PEOPLE
from builders.fake_nodes import nodes_spec
from builders.http_client import HttpClient
from builders.iam_record import TRIAL
from builders.product import DEADLINE_S, Product, now
from builders.runs import run_record
from builders.stack_roles import make_role, physical_id, session_as
from builders.waiting import wait_for
from doubles.slack import RequestBuilder, Slack, slack
from doubles.slack.people import SIGNING_SECRET
from doubles.slack.server import TOKEN
from holdfast.adapters.slack.base import Chat
from holdfast.adapters.slack.request import parse_request
from holdfast.adapters.slack.slack import SlackApi
from holdfast.adapters.state import items
from holdfast.api.chat.requests import handle_event
from holdfast.common.naming import SNAPSHOT, backup_key
from holdfast.fleet.drills.lookup import wait_for_drill
from holdfast.fleet.drills.rules.schedule import slot_minute
from holdfast.fleet.registry.clusters import remove_cluster
from holdfast.models.access import AccessSpec
from holdfast.models.chat import ChatEvent
from holdfast.models.run import RunRecord
from holdfast.restore.approvals.approval import request_approval
from holdfast.restore.records.run_state import PLAN, put_with_hash, run_of
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices

pytestmark = pytest.mark.exhaustive
CLUSTER = "from-chat"
BACKUP = "20261120T120000Z-r-1a2b3c"


@pytest.fixture(scope="module")
def chat(product: Product) -> Iterator[RequestBuilder]:
    # The cluster's credentials do not exist, so its backups fail in the first state.
    nodes = [{"name": "n1", "host": "n1.example"}]  # `doctor`, in a later test, refuses a private address
    transport = {"kind": "ssh", "user": "core", "credentials": f"holdfast/{CLUSTER}/ssh", "nodes": nodes}
    product.services.clusters.put(nodes_spec(CLUSTER, schedule=None, transport=transport), replace=False)
    text = json.dumps({"signing_secret": SIGNING_SECRET})
    product.client("secretsmanager").create_secret(
        Name="holdfast-chat/slack", SecretString=text, KmsKeyId=product.info.outputs["SecretsKeyArn"]
    )
    product.services.access.put(AccessSpec.model_validate({"people": PEOPLE, "channel": {"roles": ["operator"]}}))
    yield RequestBuilder(Slack(url="http://127.0.0.1:9"), time.time, base64_body=False)
    product.client("dynamodb").delete_item(TableName=product.info.outputs["Table"], Key=items.access_key())


def send(product: Product, event: dict[str, Any]) -> tuple[int, str]:
    """Send a request as Slack does, to the API's address in LocalStack.

    The embedded stack requires an AWS signature on every API, so one is added.
    """
    api = product.info.outputs["ChatUrl"].removeprefix("https://").partition(".")[0]
    url = f"{product.info.endpoint}/restapis/{api}/chat/_user_request_/slack"
    signed = AWSRequest("POST", url, event["headers"], event["body"].encode())
    SigV4Auth(product.session.get_credentials(), "execute-api", product.info.region).add_auth(signed)
    request = urllib.request.Request(url, signed.data, dict(signed.headers.items()))  # noqa: S310 - on this machine
    try:
        with urllib.request.urlopen(request, timeout=30) as response:  # noqa: S310
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def test_signed_command_starts_one_run_even_if_delivered_twice(product: Product, chat: RequestBuilder) -> None:
    command = chat.slash_command(ANNA, f"backup {CLUSTER}")
    assert send(product, {**command, "body": command["body"].replace("backup", "restore")})[0] == 401
    for _ in range(2):
        status, body = send(product, command)
        assert (status, json.loads(body)["text"]) == (200, f"`/holdfast backup {CLUSTER}`: one moment.")

    def finished() -> RunRecord | None:
        records = product.services.runs.list(CLUSTER, 5)
        return records[0] if records and records[0].outcome else None

    outcome = wait_for(finished, "the end of the backup", DEADLINE_S).outcome
    assert outcome is not None
    assert outcome.error is not None
    assert outcome.error.code == "secret_not_found"
    assert len(product.services.runs.list(CLUSTER, 5)) == 1


class ServicesWithChat(AwsServices):
    """The product's services with a replaceable Slack client."""

    chat_client: Chat

    @property
    def chat(self) -> Chat:
        return self.chat_client


def create_waiting_run(product: Product, seed: str) -> str:
    """Create a run that awaits approval, with a fake task token, and return the value of its buttons."""
    services, run = product.services, f"{CLUSTER}-{now():%Y%m%dT%H%M%SZ}-m-{seed}"
    plan = restore_plan(cluster_id=CLUSTER, run_id=run, backup_id=BACKUP, requested_by="slack:T0HOME/U0ANNA")
    services.runs.open(run_record(run, cluster_id=CLUSTER, job="restore", execution=run, backup_id=BACKUP))
    put_with_hash(services, run_of(services.runs.get(CLUSTER, run)), PLAN, plan.model_dump_json().encode())
    request_approval(services, run_of(services.runs.get(CLUSTER, run)), "no-such-token")
    return f"{run} {plan.digest}"


def test_worker_role_is_permitted_to_handle_user_commands(product: Product, chat: RequestBuilder) -> None:
    session = session_as(product, physical_id(product, "ChatWorkerRole"), "worker")
    services = ServicesWithChat(Settings.from_outputs(product.info.outputs), session, product.info.endpoint)
    with slack() as fake_slack:
        services.chat_client = SlackApi(lambda: TOKEN, api=fake_slack.api, hooks=fake_slack.hooks)
        people = RequestBuilder(fake_slack, time.time, base64_body=False)

        def reply_to(event: dict[str, Any], **changes: str) -> str:
            before = len(fake_slack.response_texts)
            request = parse_request(event["body"].encode(), event["headers"]["X-Slack-Signature"])
            handle_event(
                services, ChatEvent.model_validate({"request": {**(request or {}), **changes}}), sleep=time.sleep
            )
            return "\n".join(fake_slack.response_texts[before:])

        assert "has no backups yet" in reply_to(people.slash_command(ANNA, f"backups {CLUSTER}"))
        assert CLUSTER in reply_to(people.slash_command(ANNA, f"status {CLUSTER}"))
        assert "secret_not_found" in reply_to(people.slash_command(ANNA, f"run {CLUSTER}"))
        assert "/invite" in reply_to(people.slash_command(ANNA, f"restore {CLUSTER} {BACKUP}", channel="C0ELSE"))
        for kind, action, seed in (("dialog", "approve", "aaaaaa"), ("button", "deny", "bbbbbb")):
            pressed = {"kind": kind, "action": action, "value": create_waiting_run(product, seed), "text": CLUSTER}
            assert "question_closed" in reply_to(people.slash_command(BEN, ""), **pressed)


class AmazonQ:
    """Runs custom actions through the AWS CLI, with Amazon Q's channel role.

    The CLI writes the response to a file, which Amazon Q displays.
    """

    def __init__(self, product: Product, answer: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        keys = session_as(product, physical_id(product, "AmazonQChannelRole"), "chat").get_credentials()
        names = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_ENDPOINT_URL")
        for name, value in zip(names, (*keys.get_frozen_credentials()[:3], product.info.endpoint), strict=True):
            monkeypatch.setenv(name, value)
        self._region, self._answer = product.info.region, answer
        self._function = physical_id(product, "AmazonQAnswerFunction")
        self._run = create_clidriver().main

    def __call__(self, alias: str, *typed: str) -> tuple[int, Any]:
        """Return the exit code and the function's result."""
        self._answer.write_text("null")
        arguments = command_line(alias, *typed, function=self._function, region=self._region)
        return self._run([*arguments, str(self._answer)]), json.loads(self._answer.read_text())


def test_amazon_q_can_query_and_start_backups_but_not_restores(
    product: Product, chat: RequestBuilder, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    sqs, sns = product.client("sqs"), product.client("sns")
    queue = sqs.create_queue(QueueName="heard-by-amazon-q")["QueueUrl"]
    arn = sqs.get_queue_attributes(QueueUrl=queue, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    sns.subscribe(TopicArn=physical_id(product, "AmazonQTopic"), Protocol="sqs", Endpoint=arn)
    received: list[dict[str, Any]] = []

    def reply_to(run: str) -> dict[str, Any] | None:
        messages = sqs.receive_message(QueueUrl=queue, MaxNumberOfMessages=10).get("Messages", [])
        received.extend(json.loads(json.loads(each["Body"])["Message"]) for each in messages)
        return next((each for each in received if each["metadata"].get("threadId") == run), None)

    amazon_q = AmazonQ(product, tmp_path / "answer.json", monkeypatch)
    code, started = amazon_q("holdfast-backup", " \u201cFrom-Chat\u201d ")
    assert (code, f"A backup of {CLUSTER} has started" in started) == (0, True)
    assert "has no backups yet" in amazon_q("holdfast-backups", f"<{CLUSTER}>")[1]
    assert "On the command line: holdfast status" in amazon_q("holdfast-status")[1]
    run = create_waiting_run(product, "cccccc").partition(" ")[0]
    assert "waiting for approval" in amazon_q("holdfast-run", run)[1]
    assert "(channel_shared)" in amazon_q("holdfast-run", f'x","ask":"restore {CLUSTER}')[1]
    # Double quotes end the payload's string early, which makes it invalid JSON.
    assert "has started" not in str(amazon_q("holdfast-backup", f'"{CLUSTER}"'))
    other = session_as(product, physical_id(product, "AmazonQChannelRole"), TRIAL).client(
        "lambda", endpoint_url=product.info.endpoint
    )
    with pytest.raises(ClientError, match="AccessDenied"):
        other.invoke(FunctionName=physical_id(product, "StartBackupFunction"), Payload=b"{}")
    finished = wait_for(lambda: reply_to(started.split()[-1]), "the message about the backup", DEADLINE_S)
    assert (finished["source"], finished["content"]["keywords"][0]) == ("custom", CLUSTER)
    assert finished["content"]["title"].startswith(f"Holdfast: backup of {CLUSTER} ")
    assert wait_for(lambda: reply_to(run), "the message about the restore", DEADLINE_S)["content"]["nextSteps"]


def invoke(product: Product, function: str, **event: str) -> Any:
    response = product.client("lambda").invoke(FunctionName=physical_id(product, function), Payload=json.dumps(event))
    result = json.load(response["Payload"])
    assert "FunctionError" not in response, result
    return result


def test_scheduler_starts_one_drill_and_it_passes(product: Product) -> None:
    cluster = product.apply("nightly").id
    product.run(cluster)
    tick = (now() + timedelta(hours=1)).replace(minute=slot_minute(cluster)).isoformat()
    drill_id = invoke(product, "ScheduleDrillsFunction", time=tick)["started"][cluster]
    record = wait_for_drill(product.services, cluster, drill_id, time.sleep)
    assert (record.result, record.started_by) == ("passed", "schedule"), record.error
    assert cluster not in invoke(product, "ScheduleDrillsFunction", time=tick)["started"]
    remove_cluster(product.services, cluster)


def test_drills_of_a_damaged_backup_fail_from_slack_amazon_q_and_the_api(
    product: Product, chat: RequestBuilder, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    services, cluster = product.services, product.apply("rotten").id

    def take_a_backup_that_rots() -> None:
        key = backup_key(cluster, json.loads(product.run(cluster)["output"])["backup_id"], SNAPSHOT)
        services.writer.put(key, bytes(services.reader.head(key).size))

    take_a_backup_that_rots()
    session = session_as(product, physical_id(product, "ChatWorkerRole"), "worker")
    worker = ServicesWithChat(Settings.from_outputs(product.info.outputs), session, product.info.endpoint)
    with slack() as fake_slack:
        worker.chat_client = SlackApi(lambda: TOKEN, api=fake_slack.api, hooks=fake_slack.hooks)
        event = RequestBuilder(fake_slack, time.time, base64_body=False).slash_command(ANNA, f"drill {cluster}")
        request = parse_request(event["body"].encode(), event["headers"]["X-Slack-Signature"])
        handle_event(worker, ChatEvent.model_validate({"request": request}), sleep=time.sleep)
        assert ": failed" in fake_slack.response_texts[-1]

    take_a_backup_that_rots()
    amazon_q = AmazonQ(product, tmp_path / "answer.json", monkeypatch)
    drill_id = amazon_q("holdfast-drill", cluster)[1].split()[-1]
    error = wait_for_drill(services, cluster, drill_id, time.sleep).error
    assert error
    assert error.code in amazon_q("holdfast-drills", cluster)[1]

    role = make_role(product.client("iam"), "drill-caller", physical_id(product, "ApiCallerPolicy"))
    caller = session_as(product, role, "anna")
    arn = caller.client("sts", endpoint_url=product.info.endpoint).get_caller_identity()["Arn"]
    people = [*PEOPLE, {"name": "pipeline", "roles": ["operator"], "iam": [arn]}]
    services.access.put(AccessSpec.model_validate({"people": people, "channel": {"roles": ["operator"]}}))
    api = HttpClient(product.info.api, caller)
    take_a_backup_that_rots()
    drill_id = api.post(f"/clusters/{cluster}/drills").value["drill_id"]
    wait_for_drill(services, cluster, drill_id, time.sleep)
    assert api.get(f"/clusters/{cluster}/drills/{drill_id}").value["status"] == "failed"
    assert [each["state"] for each in api.get(f"/clusters/{cluster}/backups").value["backups"]] == ["damaged"] * 3

    invoke(product, "CheckFreshnessFunction", check="freshness")
    assert services.freshness_notes.reported_codes()[cluster][0] == "backup_damaged"
    assert "drill_failed" in services.freshness_notes.reported_codes()[cluster]
    remove_cluster(services, cluster)
    invoke(product, "CheckFreshnessFunction", check="freshness")
