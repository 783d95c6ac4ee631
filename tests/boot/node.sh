# shellcheck shell=bash
# Observes the node.

CONFIG=/etc/conclave/conclave.toml
CREDENTIAL=/etc/credstore.encrypted/conclave.keyfile

trap '[ $? = 0 ] || report_failure' EXIT

report_failure() {
    journalctl --no-pager --boot --unit conclave --lines 60
    # An orderly shutdown could wait for a dead share.
    poweroff --force --no-sync
}

unit() {
    systemctl show --value --property "$1" conclave
}

is_in_state() {
    test "$(unit ActiveState) $(unit StatusText)" = "active $1"
}

has_secret() {
    test "$(conclave secret get prod/db)" = "$1"
}

create_secret() {
    printf %s 'correct horse' | conclave secret create prod/db
}

load_root_credentials() {
    mount_safe
    # shellcheck source=/dev/null
    . /media/safe/env
}

health_reports() {
    conclave cluster health 2>&1 | grep -F "$1"
}

passes_production_check() {
    conclave cluster health --production --output json | tr -d ' \n' | grep -qE "\"passed\":\[[^]]*\"$1\""
}

can_decrypt() {
    systemd-creds decrypt --name conclave.keyfile "$1" /dev/null
}

# Looks in the file server's own directory, so that a backup on the node's disk does not count.
has_backup_newer_than() {
    test -n "$(find /conclave -name '*.backup' -newer "$1")"
}

# A new schedule starts with a backup.
check_backups_reach_share() {
    touch /run/scheduled
    printf %s 'a change' | conclave secret create "changes/$RANDOM"
    conclave backup schedule set --to /mnt/backup --every 1m
    eventually has_backup_newer_than /run/scheduled
}

# The node must stop by itself, without being killed.
check_restart() {
    systemctl stop conclave
    test "$(unit Result)" = success
    timeout 120 systemctl start conclave
    is_in_state Unsealed
    eventually has_secret 'correct horse'
}

# Looks for a thread of the node that is blocked in a kernel function.
is_waiting_in() {
    grep -q "^$1" "/proc/$(unit MainPID)"/task/*/wchan
}
