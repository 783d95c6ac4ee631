"""Verifies the topic policy, settings and join token that a release stored from level 3 on.

Usage: read_released_level3.py expected.json CONCLAVE_BINARY [--restored]
"""

import json
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

import boto3

# A join token is listed for a day after it expires, and is checked only while it is certain to be listed.
TOKEN_RETENTION = timedelta(hours=23)


def conclave(*arguments):
    return json.loads(subprocess.check_output([sys.argv[2], *arguments, "--output", "json"]))


contents = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))
expected = contents["level3"]
age = datetime.now(UTC) - datetime.fromisoformat(contents["level2"]["made"])

topic = boto3.client("sns").get_topic_attributes(TopicArn=contents["level2"]["topic"])["Attributes"]
assert json.loads(topic["Policy"]) == expected["topic_policy"], topic

settings = conclave("cluster", "config", "get")["settings"]
assert expected["setting"] in [[row["key"], row["value"]] for row in settings], settings

provider, name_claim = expected["sign_in"]
sign_in = conclave("iam", "oidc-provider", "sign-in", provider)
assert sign_in["Enabled"] and sign_in["NameClaim"] == name_claim, sign_in

tokens = conclave("cluster", "join-token", "list")["tokens"]
if "--restored" in sys.argv:
    # A restore discards all tokens, because they may have been used or revoked after the backup.
    assert not tokens, tokens
elif age < TOKEN_RETENTION:
    listed = [(token["hosts"], token["status"]) for token in tokens if not token["standby"]]
    assert listed == [([expected["join_token_host"]], "expired")], tokens
    standbys = [token["status"] for token in tokens if token["standby"]]
    assert standbys == (["expired"] if "level5" in contents else []), tokens
