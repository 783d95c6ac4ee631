"""A service that logs in to PostgreSQL repeatedly, and prints the hash of each new password that works.

With a secret's name as its argument, it reads the secret with boto3 before every login, and exits if a read fails.
Otherwise it uses the JSON in the variable DATABASE.
"""

import hashlib
import json
import os
import sys
import time

import psycopg


def secret_reader():
    if len(sys.argv) == 1:
        return lambda: os.environ["DATABASE"]
    import boto3

    client = boto3.client("secretsmanager", region_name="us-east-1")
    return lambda: client.get_secret_value(SecretId=sys.argv[1])["SecretString"]


def can_log_in(secret):
    try:
        with psycopg.connect(
            host=secret["host"],
            port=secret["port"],
            user=secret["username"],
            password=secret["password"],
            dbname=secret.get("dbname", "postgres"),
        ) as connection:
            connection.execute("SELECT 1")
    except psycopg.OperationalError:
        # The database's password changes shortly before the secret does.
        return False
    return True


def main():
    read, working = secret_reader(), None
    while True:
        secret = json.loads(read())
        if can_log_in(secret) and secret["password"] != working:
            working = secret["password"]
            print("logged in with", hashlib.sha256(working.encode()).hexdigest(), flush=True)
        time.sleep(0.2)


main()
