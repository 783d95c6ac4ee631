"""Reads the secret that each line of input names, with one boto3 client that keeps its connection."""

import json
import sys

import boto3

client = boto3.client("secretsmanager")
for line in sys.stdin:
    secret = client.get_secret_value(SecretId=json.loads(line))
    print(json.dumps(secret["SecretString"]), flush=True)
