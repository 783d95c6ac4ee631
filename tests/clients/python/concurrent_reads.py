"""Reads a secret with boto3 from many threads at once, and prints how often each value was returned.

Usage: concurrent_reads.py SECRET THREADS READS_PER_THREAD
"""

import json
import sys
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import boto3
from botocore.config import Config

name, threads, reads = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
client = boto3.client("secretsmanager", region_name="us-east-1", config=Config(max_pool_connections=threads))
start = threading.Barrier(threads)


def read(_thread):
    start.wait()
    return [client.get_secret_value(SecretId=name)["SecretString"] for _ in range(reads)]


with ThreadPoolExecutor(threads) as pool:
    print(json.dumps(Counter(value for values in pool.map(read, range(threads)) for value in values)))
