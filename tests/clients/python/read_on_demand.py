"""Reads the secret that each line of input names, with one boto3 client that keeps its connection."""

import json
import sys

import boto3
from botocore.exceptions import ClientError

client = boto3.client("secretsmanager")
for line in sys.stdin:
    try:
        response = client.get_secret_value(SecretId=json.loads(line))["SecretString"]
    except ClientError as error:
        response = {"error": str(error)}
    print(json.dumps(response), flush=True)
