// AWS's SDK for JavaScript: does what each line of JSON says and answers with a line.

const readline = require('node:readline');
const kms = require('@aws-sdk/client-kms');
const secrets = require('@aws-sdk/client-secrets-manager');

const SERVICES = {
  kms: { sdk: kms, Client: kms.KMSClient, Exception: kms.KMSServiceException },
  secretsmanager: {
    sdk: secrets,
    Client: secrets.SecretsManagerClient,
    Exception: secrets.SecretsManagerServiceException,
  },
};
const BLOBS = ['SecretBinary', 'Message', 'Signature', 'Mac'];

const clients = new Map();

function client(service, region) {
  const key = `${service} ${region}`;
  if (!clients.has(key)) clients.set(key, new SERVICES[service].Client({ region }));
  return clients.get(key);
}

function given(name, value) {
  return BLOBS.includes(name) ? Buffer.from(value, 'base64') : value;
}

// Before JSON.stringify asks a date for its text.
function shown(value) {
  if (value instanceof Date) return value.getTime() / 1000;
  if (value instanceof Uint8Array) return Buffer.from(value).toString('base64');
  if (Array.isArray(value)) return value.map(shown);
  if (value && typeof value === 'object') {
    return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, shown(member)]));
  }
  return value;
}

async function answer({ service = 'secretsmanager', operation, region, input }) {
  const { sdk, Exception } = SERVICES[service];
  const members = Object.fromEntries(Object.entries(input).map(([name, value]) => [name, given(name, value)]));
  try {
    const { $metadata, ...output } = await client(service, region).send(new sdk[`${operation}Command`](members));
    return { output: shown(output) };
  } catch (error) {
    if (!(error instanceof Exception)) throw error;
    return { code: error.name, message: error.message };
  }
}

(async () => {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    console.log(JSON.stringify(await answer(JSON.parse(line))));
  }
})();
