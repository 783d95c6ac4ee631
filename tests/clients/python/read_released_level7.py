"""Verifies the label history and the expired temporary grant that a release stored at level 7.

Usage: read_released_level7.py expected.json CONCLAVE_BINARY
"""

import json
import subprocess
import sys
from pathlib import Path

import boto3

expected = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))["level7"]

name, moment, value = expected["history"]
rollback = [sys.argv[2], "secret", "rollback", name, "--at", moment, "--dry-run", "--output", "json"]
[plan] = json.loads(subprocess.check_output(rollback))["Secrets"]
assert plan["Action"] == "rollback", plan
past = boto3.client("secretsmanager").get_secret_value(SecretId=name, VersionId=plan["VersionId"])
assert past["SecretString"] == value

_, key_id, secret_key = expected["service"]
service = boto3.client("secretsmanager", aws_access_key_id=key_id, aws_secret_access_key=secret_key)
try:
    service.get_secret_value(SecretId=expected["expired_grant"])
except service.exceptions.ClientError as error:
    assert error.response["Error"]["Code"] == "AccessDeniedException", error
else:
    raise AssertionError("the expired grant still allows reading")
