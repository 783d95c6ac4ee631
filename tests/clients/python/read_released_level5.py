"""Verifies the expiry date, shared host name, client CAs and `ReadOnlyAccess` user that a release stored at level 5.

Usage: read_released_level5.py expected.json CONCLAVE_BINARY
"""

import json
import os
import subprocess
import sys
from pathlib import Path

import boto3


def conclave(*arguments):
    return json.loads(subprocess.check_output([sys.argv[2], *arguments, "--output", "json"]))


def openssl(*arguments, text=""):
    return subprocess.check_output(["openssl", *arguments, "-nameopt", "RFC2253"], input=text, text=True)


contents = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))
expected = contents["level5"]

name, value, expires = expected["expiring"]
tags = boto3.client("secretsmanager").describe_secret(SecretId=name)["Tags"]
assert any(tag["Key"] == "conclave:expires" and tag["Value"].startswith(expires) for tag in tags), tags

key_id, secret_key = expected["read_only_key"]
reader = boto3.client("secretsmanager", aws_access_key_id=key_id, aws_secret_access_key=secret_key)
try:
    read = reader.get_secret_value(SecretId=name)["SecretString"]
except reader.exceptions.ClientError as error:
    read = error.response["Error"]["Code"]
# The policy allows reading values only in a cluster that used it before level 6.
assert read == ("AccessDeniedException" if "level6" in contents else value), read

settings = conclave("cluster", "config", "get", "cluster.hosts")["settings"]
assert expected["shared_host"] in settings[0]["value"], settings

# A node names the CAs that it trusts when it requests a client certificate.
handshake = openssl("s_client", "-connect", os.environ["CONCLAVE_ENDPOINTS"].split(",")[0]).splitlines()
for change, certificate in expected["client_cas"].items():
    subject = openssl("x509", "-noout", "-subject", text=certificate).strip().removeprefix("subject=")
    assert (subject in handshake) == (change == "added"), (subject, handshake)
