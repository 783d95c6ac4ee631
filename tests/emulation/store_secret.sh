# Creates a one-node cluster in the current directory, stores a secret, and reads it before and after a restart.
# Usage: sh store_secret.sh CLIENT_PORT PEER_PORT [EMULATOR...] CONCLAVE
#
# `conclave dev` would not work: an emulated binary can execute itself only if the kernel has a binfmt handler.
set -eu
client_port=$1 peer_port=$2 value=tw-5Gk2
shift 2

start() {
    "$@" server --config node/conclave.toml >> server.log 2>&1 &
    server=$!
    trap 'tail -n 20 server.log client.log; kill -KILL "$server"' EXIT
    until "$@" secret list > client.log 2>&1; do
        kill -0 "$server"
        sleep 1
    done
}

read_and_stop() {
    actual=$("$@" secret get demo/api-key)
    echo "stored $value, read $actual"
    [ "$actual" = "$value" ]
    kill "$server"
    wait "$server"
    trap - EXIT
}

trap 'exit 1' INT TERM
"$@" --version
"$@" init --no-start --host 127.0.0.1 --bind 127.0.0.1 --client-port "$client_port" --peer-port "$peer_port" \
    --out operator --dir node --data-dir data > /dev/null
. operator/env

start "$@"
printf %s "$value" | "$@" secret create demo/api-key
read_and_stop "$@"
start "$@"
read_and_stop "$@"
