// Example service that picks up rotations of its PostgreSQL password without downtime.
//
//     npm install @grpc/grpc-js @grpc/proto-loader pg
//     node proto/clients/javascript/follow_password.js SECRET STATUS
'use strict';

const fs = require('node:fs');
const net = require('node:net');
const path = require('node:path');
const { setTimeout: sleep } = require('node:timers/promises');
const tls = require('node:tls');
const grpc = require('@grpc/grpc-js');
const protoLoader = require('@grpc/proto-loader');
const { Pool } = require('pg');

// Idle timeout before failing over to the next node. A healthy node reports progress every 10 seconds.
const SILENCE_MS = 30_000;
// Detects a hung node within seconds.
const KEEPALIVE = { 'grpc.keepalive_time_ms': 10_000, 'grpc.keepalive_timeout_ms': 3_000 };

const proto = protoLoader.loadSync('conclave/secrets/v1/secrets.proto', {
  includeDirs: [path.join(__dirname, '../..')],
  keepCase: true,
  longs: String,
});
const { Secrets } = grpc.loadPackageDefinition(proto).conclave.secrets.v1;

// Calls `use` with each new value of a secret. If no node is reachable, the last value stays in use.
async function follow(name, use) {
  const nodes = process.env.CONCLAVE_ENDPOINTS.split(',');
  const request = { secret_ids: [name], include_values: true };
  for (let turn = 0; ; turn += 1) {
    const node = nodes[turn % nodes.length];
    await watch(node, request, use).catch((error) => console.error(`${node}: ${error.message}`));
    await sleep(500);
  }
}

function connect(node) {
  // Reload the TLS files to pick up renewals. A node closes the connection when the client certificate expires.
  const [ca, key, cert] = ['CA', 'KEY', 'CERT'].map((name) => fs.readFileSync(process.env[`CONCLAVE_${name}`]));
  const host = node.replace(/:\d+$/, '').replace(/^\[|\]$/g, '');
  // grpc-js sends the host as the TLS server name, which Node.js refuses for an IP address. Send a placeholder instead,
  // and still check the certificate against the host.
  const options = { ...KEEPALIVE, 'grpc.ssl_target_name_override': net.isIP(host) ? 'conclave' : host };
  const checkServerIdentity = (_, certificate) => tls.checkServerIdentity(host, certificate);
  return new Secrets(node, grpc.credentials.createSsl(ca, key, cert, { checkServerIdentity }), options);
}

async function watch(node, request, use) {
  const client = connect(node);
  const metadata = new grpc.Metadata();
  if (process.env.AWS_REGION) metadata.set('conclave-region', process.env.AWS_REGION);
  const stream = client.WatchSecrets(request, metadata);
  // The loop below throws stream errors. Ignore those emitted after it exits, such as the one caused by `cancel`.
  stream.on('error', () => {});
  const silence = setTimeout(() => stream.cancel(), SILENCE_MS);
  try {
    for await (const response of stream) {
      silence.refresh();
      if (response.changed?.value) await use(parse(response.changed.value.secret_string));
      // The next stream resumes from here, so a value that could not be applied is delivered again.
      request.after_index = response.index;
      request.history = response.history ?? request.history;
    }
  } finally {
    clearTimeout(silence);
    // Without this, the stream would stay open when `use` throws.
    stream.cancel();
    client.close();
  }
}

function parse(secret) {
  try {
    return JSON.parse(secret);
  } catch {
    // Discard the original error, because its message includes the secret.
    throw new Error('the secret is not JSON');
  }
}

// A connection pool that uses the latest password. The old pool stays in use until the new password works.
class Database {
  async use({ host, port, username, password, dbname = 'postgres' }) {
    const pool = new Pool({ host, port, user: username, password, database: dbname });
    // A lost connection is replaced at the next query.
    pool.on('error', (error) => console.error(error.message));
    await pool.query('SELECT 1');
    const old = this.pool;
    this.pool = pool;
    await old?.end();
  }

  query(statement) {
    return this.pool.query(statement);
  }
}

async function main(name, status) {
  process.on('SIGTERM', () => process.exit(0));
  const database = new Database();
  await new Promise((connected) => follow(name, (secret) => database.use(secret).then(connected)));
  for (;;) {
    const line = await database.query('SELECT 1').then(() => 'ok', (error) => `error: ${error.message}`);
    fs.appendFileSync(status, `${line}\n`);
    await sleep(100);
  }
}

main(...process.argv.slice(2));
