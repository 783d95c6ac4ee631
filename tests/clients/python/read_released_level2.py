"""Verifies the monitoring data, console password and audit record that a release stored from level 2 on.

Usage: read_released_level2.py expected.json [CONSOLE_ADDRESS]

A restored node has neither a console nor the old audit trail: leave out the address to skip both.
"""

import http.client
import json
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import urlencode

import boto3

# The metric point and the audit record are checked only while they are certain to be retained.
POINT_RETENTION = timedelta(days=450)
AUDIT_RETENTION = timedelta(days=89)

expected = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))["level2"]
console = sys.argv[2] if len(sys.argv) > 2 else None
made = datetime.fromisoformat(expected["made"])
age = datetime.now(UTC) - made

topics = boto3.client("sns").list_topics()["Topics"]
assert {"TopicArn": expected["topic"]} in topics, topics

cloudwatch = boto3.client("cloudwatch")
alarms = cloudwatch.describe_alarms(AlarmTypes=["MetricAlarm", "CompositeAlarm"])
assert any(expected["alarm"].items() <= alarm.items() for alarm in alarms["MetricAlarms"]), alarms
assert expected["composite"] in [alarm["AlarmName"] for alarm in alarms["CompositeAlarms"]], alarms

filters = boto3.client("logs").describe_metric_filters()["metricFilters"]
assert expected["filter"] in [[found["filterName"], found["filterPattern"]] for found in filters], filters

if age < POINT_RETENTION:
    points = cloudwatch.get_metric_statistics(
        Namespace=expected["alarm"]["Namespace"],
        MetricName=expected["alarm"]["MetricName"],
        StartTime=made - timedelta(hours=2),
        EndTime=made + timedelta(hours=2),
        Period=3600,
        Statistics=["Sum"],
    )["Datapoints"]
    assert sum(point["Sum"] for point in points) == expected["point"], points

user, password = expected["console_password"]
assert boto3.client("iam").get_login_profile(UserName=user)["LoginProfile"]["UserName"] == user

if console:
    connection = http.client.HTTPConnection(console, timeout=60)
    form = urlencode({"do": "password", "user": user, "password": password})
    headers = {
        "Content-Type": "application/x-www-form-urlencoded",
        "Origin": f"http://{console}",
        "Sec-Fetch-Site": "same-origin",
    }
    connection.request("POST", "/sign-in", form, headers)
    response = connection.getresponse()
    assert response.status == 303 and response.getheader("Set-Cookie"), response.status

if console and age < AUDIT_RETENTION:
    name, request_id = expected["recorded_read"]
    pages = boto3.client("cloudtrail").get_paginator("lookup_events").paginate(EndTime=made + timedelta(hours=1))
    records = (json.loads(event["CloudTrailEvent"]) for page in pages for event in page["Events"])
    read = next(record for record in records if record["requestID"] == request_id)
    assert (read["eventName"], read["requestParameters"]["secretId"]) == ("GetSecretValue", name), read
