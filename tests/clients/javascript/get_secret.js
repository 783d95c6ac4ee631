// Reads the secret that its argument names over gRPC, and fails over between the nodes.
const fs = require('node:fs');
const grpc = require('@grpc/grpc-js');
const protoLoader = require('@grpc/proto-loader');

const serviceConfig = {
  loadBalancingConfig: [{ round_robin: {} }],
  methodConfig: [{
    name: [{ service: 'conclave.secrets.v1.Secrets' }],
    retryPolicy: {
      maxAttempts: 4,
      initialBackoff: '0.1s',
      maxBackoff: '1s',
      backoffMultiplier: 2,
      retryableStatusCodes: ['UNAVAILABLE'],
    },
  }],
};
const options = {
  'grpc.service_config': JSON.stringify(serviceConfig),
  'grpc.default_authority': 'localhost', // A name in every node's certificate.
  'grpc.ssl_target_name_override': 'localhost',
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 3_000,
};

const proto = protoLoader.loadSync('conclave/secrets/v1/secrets.proto', { includeDirs: ['proto'], keepCase: true });
const { Secrets } = grpc.loadPackageDefinition(proto).conclave.secrets.v1;
const [ca, key, cert] = ['CA', 'KEY', 'CERT'].map((name) => fs.readFileSync(process.env[`CONCLAVE_${name}`]));
const nodes = `ipv4:${process.env.CONCLAVE_ENDPOINTS}`;
const secrets = new Secrets(nodes, grpc.credentials.createSsl(ca, key, cert), options);
const metadata = new grpc.Metadata();
if (process.env.AWS_REGION) metadata.set('conclave-region', process.env.AWS_REGION);
secrets.GetSecretValue({ secret_id: process.argv[2] }, metadata, { deadline: Date.now() + 5_000 }, (error, response) => {
  if (error) throw error;
  console.log(response.secret_string);
  secrets.close();
});
