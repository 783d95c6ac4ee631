# shellcheck shell=bash
# The functions that `follow.sh` uses. `CLUSTER` is a development cluster's directory, and `ENDPOINT` one of its nodes.
set -Eeuo pipefail
shopt -s inherit_errexit
shopt -u patsub_replacement
trap 'echo "failed: $BASH_COMMAND" >&2' ERR
trap 'kill $(jobs -p) 2> /dev/null || true; wait' EXIT
# The Python environment has version 1 of the AWS CLI, which lacks `logs tail`.
mkdir bin
ln -s "$AWS_CLI" bin/aws
PATH=$PWD/bin:$PATH

# Each user has a home directory, which holds their login. Only root has the cluster's variables.
switch_to() {
    export HOME=$PWD/homes/$1
    mkdir -p "$HOME"
    # shellcheck source=/dev/null
    if [ "$1" = root ]; then . "$CLUSTER/env"; fi
}

as() (switch_to "$1"; "${@:2}")
root() { as root conclave "$@"; }

# Usage: example NAME [SHOWN ACTUAL]...
#
# Prints an example of the page in `page`, with replacements, and records that it was used.
example() {
    local text
    echo "$page: $1" | tee -a followed >&2
    text=$(< "examples/$page: $1") || return
    shift
    while (($#)); do
        [[ $text == *"$1"* ]] || { echo "the example has no $1" >&2; return 1; }
        text=${text//"$1"/"$2"}
        shift 2
    done
    printf '%s\n' "$text"
}

# Usage: follow USER NAME [SHOWN ACTUAL]...
follow() {
    local commands
    commands=$(example "${@:2}")
    as "$1" eval "$commands"
}

# Like `follow`, for an example whose last command does not exit. Sets `started` to that command's process.
start() {
    local commands
    commands=$(example "${@:2}")
    (switch_to "$1"; eval "$(sed '$s/^/exec /' <<< "$commands")") &
    started=$!
}

stop() {
    kill "$1"
    wait "$1" || true
}

eventually() {
    for _ in $(seq 600); do
        if "$@"; then return; fi
        sleep 0.2
    done
    return 1
}

prints() { "${@:2}" > printed; grep -F -- "$1" printed; }
exits() { local code=0; "${@:2}" || code=$?; [ "$code" = "$1" ]; }

# Creates a user, who then logs in.
add_person() {
    local password
    password=$(root access add-person "$@" --output json | jq -er .password)
    printf '%s\ncorrect horse battery\n' "$password" |
        as "$1" conclave login --cluster prod --user "$1" --endpoints "$ENDPOINT" --ca ca.pem
}

create_key() { root iam create-access-key "$@" --output json | jq -er .AccessKey.AccessKeyId; }

# Issues a certificate with the URI `spiffe://corp/NAME`, and binds it.
bind_certificate() {
    root operator issue-client --dir operator --uri "spiffe://corp/$1" --out "certificate-$1"
    root iam bind-certificate "spiffe://corp/$1" "${@:2}"
}
