"""Verifies the grants, operator login, rotator and trusted proxy that a release stored at level 6.

Usage: read_released_level6.py expected.json CONCLAVE_BINARY
"""

import json
import subprocess
import sys
from pathlib import Path

import boto3


def conclave(*arguments):
    return json.loads(subprocess.check_output([sys.argv[2], *arguments, "--output", "json"]))


def is_allowed(operation, **request):
    try:
        operation(**request)
    except service.exceptions.ClientError as error:
        assert error.response["Error"]["Code"] == "AccessDeniedException", error
        return False
    return True


expected = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))["level6"]

_, key_id, secret_key = expected["service"]
service = boto3.client("secretsmanager", aws_access_key_id=key_id, aws_secret_access_key=secret_key)
assert is_allowed(service.get_secret_value, SecretId=expected["reads"])
assert not is_allowed(service.put_secret_value, SecretId=expected["reads"], SecretString="denied")
assert not is_allowed(service.get_secret_value, SecretId=expected["revoked"])

# Repeating the current version is authorized as a write, and changes nothing.
current = service.get_secret_value(SecretId=expected["writes"])
assert is_allowed(
    service.put_secret_value,
    SecretId=expected["writes"],
    SecretString=current["SecretString"],
    ClientRequestToken=current["VersionId"],
)

iam = boto3.client("iam")
assert iam.get_login_profile(UserName=expected["operator"])["LoginProfile"]["UserName"] == expected["operator"]
attached = iam.list_attached_user_policies(UserName=expected["operator"])["AttachedPolicies"]
assert "ConclaveOperator" in [policy["PolicyName"] for policy in attached], attached

name, host = expected["rotator"]
rotators = conclave("rotator", "list")["rotators"]
assert any(rotator["name"] == name and host in json.dumps(rotator) for rotator in rotators), rotators

settings = conclave("cluster", "config", "get", "client.trusted_proxies")["settings"]
assert settings[0]["value"] == [expected["trusted_proxy"] + "/32"], settings
