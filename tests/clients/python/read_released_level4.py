"""Verifies the signing keys, HMAC key, byte quota and deleted user that a release stored from level 4 on.

Usage: read_released_level4.py expected.json CONCLAVE_BINARY
"""

import json
import subprocess
import sys
from base64 import b64decode
from pathlib import Path

import boto3


def conclave(*arguments):
    return subprocess.check_output([sys.argv[2], *arguments, "--output", "json"])


expected = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))["level4"]
message = expected["message"].encode()
kms = boto3.client("kms")

for signed in expected["signatures"]:
    assert kms.get_public_key(KeyId=signed["key"])["PublicKey"] == b64decode(signed["public_key"]), signed
    request = {"KeyId": signed["key"], "Message": message, "SigningAlgorithm": signed["algorithm"]}
    # Only a new signature needs the private key.
    for signature in b64decode(signed["signature"]), kms.sign(**request)["Signature"]:
        assert kms.verify(**request, Signature=signature)["SignatureValid"], signed

mac = expected["mac"]
generated = kms.generate_mac(KeyId=mac["key"], Message=message, MacAlgorithm=mac["algorithm"])
assert generated["Mac"] == b64decode(mac["mac"]), mac

quotas = json.loads(conclave("cluster", "quotas"))["quotas"]
assert expected["quota"] in [[quota["name"], quota["value"]] for quota in quotas], quotas

users = [user["UserName"] for user in boto3.client("iam").list_users()["Users"]]
assert expected["deleted_user"] not in users, users
# This fails for a name that the cluster does not remember.
conclave("iam", "revoke-sessions", "--user-name", expected["deleted_user"])
