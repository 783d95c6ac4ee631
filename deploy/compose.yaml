# A three-node cluster on one machine. See docs/getting-started/containers.md.
#
#   docker compose up -d --wait
#   printf %s 'correct horse' | docker compose run --rm -T cli secret create prod/db
name: conclave

x-container: &container
  image: ${CONCLAVE_IMAGE:-conclave:0.8.0}
  # The image comes from `docker load`. Never fetch another image of that name from a public registry.
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *container
  restart: unless-stopped
  stop_grace_period: 1m
  entrypoint:
    - conclave
    - provision
    - --run
    - --peer=node1,node2,node3
    - --cluster-store=/etc/conclave/cluster
    - --keyfile=/etc/conclave/root.keyfile
    - --generate-keyfile
  tmpfs: ["/tmp:mode=1777"]
  environment:
    CONCLAVE_KEYS_KEYFILE: /tmp/root.keyfile
    # Every node's links lead to the console that node1 publishes.
    CONCLAVE_CONSOLE_HOSTS: '["localhost"]'
  healthcheck:
    test: [CMD, conclave, probe, --ca=/etc/conclave/cluster/client-ca.pem]
    interval: 5s
    start_period: 1m

services:
  node1:
    <<: *node
    command: [--host=node1, --host=localhost, --host=127.0.0.1, --operator-store=/var/lib/conclave-operator]
    ports: ["127.0.0.1:7400:7400", "127.0.0.1:7402:7402"]
    volumes: ["node1:/var/lib/conclave", "shared:/etc/conclave", "operator:/var/lib/conclave-operator"]
  node2:
    <<: *node
    command: [--host=node2, --host=localhost, --host=127.0.0.1]
    ports: ["127.0.0.1:7410:7400"]
    volumes: ["node2:/var/lib/conclave", "shared:/etc/conclave:ro"]
  node3:
    <<: *node
    command: [--host=node3, --host=localhost, --host=127.0.0.1]
    ports: ["127.0.0.1:7420:7400"]
    volumes: ["node3:/var/lib/conclave", "shared:/etc/conclave:ro"]

  # Runs one `conclave` command as the cluster's root user.
  cli:
    <<: *container
    profiles: [cli]
    environment:
      CONCLAVE_ENDPOINTS: node1:7400,node2:7400,node3:7400
      CONCLAVE_CA: /var/lib/conclave-operator/client-ca.pem
      CONCLAVE_CERT: /var/lib/conclave-operator/root.pem
      CONCLAVE_KEY: /var/lib/conclave-operator/root.key
    volumes: ["operator:/var/lib/conclave-operator:ro"]

volumes:
  node1:
  node2:
  node3:
  # The keyfile, and the credential that nodes join with.
  shared:
  # Root's credentials and the CA keys.
  operator:
