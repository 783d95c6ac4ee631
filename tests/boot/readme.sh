# shellcheck shell=bash
# Follows the README on a machine without a TPM, and checks the node's unit and the one that the manual gives a service.

installation() {
    prepare_machine
    # The first command installs the package.
    sed -n '/^apt install/,/^```/p' README.md | sed '$d' > commands.sh
    head -n 1 commands.sh | sh -eux
    test "$(id -u conclave):$(id -g conclave)" = 740:740
    test "$(unit Type) $(unit ActiveState)" = 'notify inactive'
    test -z "$(systemd-analyze verify --man=no conclave.service 2>&1)"

    # shellcheck source=/dev/null
    . ./commands.sh
    is_in_state Unsealed
    has_secret 'correct horse'

    check_sandbox
    check_reload
    check_audit_file
    check_service_unit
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

# An upgrade and a reload leave the process running.
check_reload() {
    pid=$(unit MainPID)
    dpkg --install conclave_test.deb
    systemctl reload conclave
    has_secret 'correct horse'
    test "$(unit MainPID)" = "$pid"
}

check_audit_file() {
    conclave cluster config set audit.file.path=/var/log/conclave/audit.json
    printf %s hunter2 | conclave secret put prod/db
    eventually grep -q PutSecretValue /var/log/conclave/audit.json
    test "$(stat --format='%U:%G %a' /var/log/conclave/audit.json)" = 'conclave:conclave 640'
}

# Stopping a service whose program dies of SIGTERM is not a failure.
check_service_unit() {
    example service.md '1. Create the secret and the credentials' | grep -v ^scp | sh -eux
    useradd --create-home orders
    mv orders-login /home/orders/
    printf '#!/bin/sh\nexec sleep infinity\n' > /home/orders/server
    chmod +x /home/orders/server
    chown -R orders: /home/orders
    example service.md '2. Run the service' 3 > /etc/systemd/system/orders.service
    systemctl enable --now orders
    eventually pgrep --euid orders --exact sleep

    systemctl stop orders
    test "$(systemctl show --value --property Result orders)" = success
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
    echo 'unknown = true' >> "$CONFIG"
    fails systemctl start conclave
    # Without a start limit, systemd retries until the node is stopped.
    test "$(unit StartLimitIntervalUSec)" = 0
    systemctl stop conclave
}
