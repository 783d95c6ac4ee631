#!/bin/sh
# Runs as root in a virtual machine, once per boot. Every command must succeed. The first boot installs the package and
# creates a cluster, and the second checks that the node comes back by itself.

trap '[ $? = 0 ] || journalctl --no-pager --boot --unit conclave --lines 60' EXIT

unit() {
    systemctl show --value --property "$1" conclave
}

# Retries a command for up to two minutes.
eventually() {
    deadline=$(($(date +%s) + 120))
    until "$@"; do
        test "$(date +%s)" -lt "$deadline"
        sleep 1
    done
}

is_in_state() {
    test "$(unit ActiveState) $(unit StatusText)" = "active $1"
}

has_backup() {
    test -n "$(find "$1" -name '*.backup')"
}

has_secret() {
    test "$(conclave secret get prod/db)" = "$1"
}

first_boot() {
    echo node1 > /etc/hostname
    printf '127.0.0.1 localhost\n127.0.1.1 node1.example.com node1\n' > /etc/hosts
    hostname node1
    # The commands in the README, as printed. The first one installs the package.
    sed -n '/^apt install/,/^```/p' README.md | sed '$d' > readme.sh
    head -n 1 readme.sh | sh -eux
    test "$(id -u conclave):$(id -g conclave)" = 740:740
    test "$(unit Type) $(unit ActiveState)" = 'notify inactive'
    test -z "$(systemd-analyze verify --man=no conclave.service 2>&1)"

    # The packaged unit may write here.
    install -d -o conclave -g conclave /mnt/backup /mnt/backup/first /mnt/backup/second

    # shellcheck source=/dev/null
    . ./readme.sh
    is_in_state Unsealed
    has_secret 'correct horse'
    conclave cluster config set audit.file.path=/var/log/conclave/audit.json
    conclave backup schedule set --to /mnt/backup/first --every 1h
    eventually has_backup /mnt/backup/first

    # An upgrade and a reload leave the process running.
    pid=$(unit MainPID)
    dpkg --install conclave_test.deb
    systemctl reload conclave
    has_secret 'correct horse'
    test "$(unit MainPID)" = "$pid"
}

second_boot() {
    is_in_state Unsealed
    # shellcheck source=/dev/null
    . operator/env
    eventually has_secret 'correct horse'
    check_sandbox

    printf %s hunter2 | conclave secret put prod/db
    eventually grep -q PutSecretValue /var/log/conclave/audit.json
    test "$(stat --format='%U:%G %a' /var/log/conclave/audit.json)" = 'conclave:conclave 640'
    conclave backup schedule set --to /mnt/backup/second --every 1h
    eventually has_backup /mnt/backup/second
    conclave backup check /mnt/backup/second/*.backup --keyfile operator/root.keyfile

    check_sealing
    check_failed_start
}

check_sandbox() {
    pid=$(unit MainPID)
    for line in 'Uid:\s740' 'NoNewPrivs:\s1' 'Seccomp:\s2' 'CapBnd:\s0+$' 'VmLck:\s+[1-9]'; do
        grep -E "^$line" "/proc/$pid/status"
    done
    grep -E '^\S+ / \S+ ro,' "/proc/$pid/mounts"
    test "$(unit NRestarts)" = 0
}

# Sealing keeps the process, and a sealed node does not block `systemctl start`.
check_sealing() {
    pid=$(unit MainPID)
    conclave operator seal --yes
    eventually is_in_state Sealed
    test "$(unit MainPID)" = "$pid"
    systemctl restart conclave
    is_in_state Sealed
    conclave operator unseal
    eventually is_in_state Unsealed
    eventually has_secret hunter2
}

# `systemctl start` reports a node that exits at startup.
check_failed_start() {
    systemctl stop conclave
    test "$(unit Result)" = success
    echo 'unknown = true' >> /etc/conclave/conclave.toml
    if systemctl start conclave; then
        return 1
    fi
    # Without a start limit, systemd retries until the node is stopped.
    test "$(unit StartLimitIntervalUSec)" = 0
    systemctl stop conclave
}

if [ -e operator ]; then
    second_boot
    echo 'PASSED: second boot'
else
    first_boot
    echo 'PASSED: first boot'
fi
