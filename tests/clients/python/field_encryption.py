"""Encrypts a field with MongoDB's client-side encryption, and moves its data key to another KMS key.

The argument is a JSON object with the MongoDB server's host, port, username and password.
"""

import json
import os
import sys
from urllib.parse import urlsplit

import boto3
from bson.codec_options import CodecOptions
from pymongo import MongoClient
from pymongo.encryption import Algorithm, ClientEncryption
from pymongo.errors import EncryptionError

VALUE = '4111 1111 1111 1111'

server = json.loads(sys.argv[1])
mongo = MongoClient(server['host'], server['port'], username=server['username'], password=server['password'])
kms = boto3.client('kms')


def master_key():
    arn = kms.create_key()['KeyMetadata']['Arn']
    return {'region': os.environ['AWS_REGION'], 'key': arn, 'endpoint': urlsplit(os.environ['AWS_ENDPOINT_URL']).netloc}


def new_encryption():
    """Returns a client with an empty cache of data keys, so that it has to call KMS."""
    credentials = {
        'accessKeyId': os.environ['AWS_ACCESS_KEY_ID'],
        'secretAccessKey': os.environ['AWS_SECRET_ACCESS_KEY'],
    }
    tls = {'aws': {'tlsCAFile': os.environ['AWS_CA_BUNDLE']}}
    return ClientEncryption({'aws': credentials}, 'vault.keys', mongo, CodecOptions(), kms_tls_options=tls)


old, new = master_key(), master_key()
data_key = new_encryption().create_data_key('aws', master_key=old)
encrypted = new_encryption().encrypt(VALUE, Algorithm.AEAD_AES_256_CBC_HMAC_SHA_512_Random, key_id=data_key)
assert VALUE.encode() not in encrypted
assert new_encryption().decrypt(encrypted) == VALUE

rewrapped = new_encryption().rewrap_many_data_key({}, provider='aws', master_key=new)
assert rewrapped.bulk_write_result.modified_count == 1
kms.disable_key(KeyId=old['key'])
assert new_encryption().decrypt(encrypted) == VALUE

kms.disable_key(KeyId=new['key'])
try:
    new_encryption().decrypt(encrypted)
except EncryptionError as error:
    assert 'DisabledException' in str(error), error
else:
    sys.exit('a disabled key decrypted the data key')
