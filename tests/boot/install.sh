# shellcheck shell=bash
# Follows "Install for production" on its first node, and then lets the machine age.

installation() {
    prepare_machine
    export_share
    mount_safe
    # Debian's systemd only suggests the TPM libraries. apt finds them in its cache if the package asks for them.
    apt-get purge 'libtss2-*'

    follow install.md 'Install on Debian or Ubuntu'
    follow install.md 'Prepare the machines'
    follow install.md 'Prepare the machines' 2
    follow install.md '1. Create the first node'
    create_secret
    follow install.md '4. Schedule backups'
    follow install.md '4. Schedule backups' 2
    follow install.md '5. Create an operator login'
    add_load_balancer
    # One machine cannot pass every check.
    example install.md '8. Check the cluster' > check.sh
    fails sh check.sh
    for check in keyfile next-start operator-login backup backup-destination; do
        eventually passes_production_check "$check"
    done
    follow install.md '9. Lock away the operator directory'

    # The name server is about to fail too.
    conclave cluster config set audit.syslog.address=siem.example.com:6514
    # This waits for the time servers, which the machine cannot reach.
    systemctl enable systemd-time-wait-sync
    update_secure_boot
    kill_share
    eventually is_waiting_in rpc_wait
    check_restart
}

add_load_balancer() {
    follow install.md '6. Add a load balancer'
    cp /media/safe/ca.pem /etc/haproxy/
    example install.md '6. Add a load balancer' 2 > /etc/haproxy/haproxy.cfg
    mkdir /run/systemd/system/haproxy.service.d
    printf '[Service]\nNetworkNamespacePath=/run/netns/balancer\n' > /run/systemd/system/haproxy.service.d/site.conf
    follow install.md '6. Add a load balancer' 3
    cp /media/safe/ca.pem .
    eventually follow install.md '6. Add a load balancer' 4
    pgrep --euid haproxy --exact haproxy
    systemctl disable --now haproxy
}

reboot_without_share() {
    connect_network
    check_pcr7_has_changed
    fails mountpoint /mnt/backup
    is_in_state Unsealed
    load_root_credentials
    eventually has_secret 'correct horse'

    # Not even root's backups land on the local disk.
    fails conclave backup create --to /mnt/backup
    eventually health_reports 'missing or truncated'
    test -z "$(ls -A /mnt/backup)"

    # The share returns by itself, and the running node uses it.
    pid=$(unit MainPID)
    revive_share
    eventually mountpoint /mnt/backup
    check_backups_reach_share
    test "$(unit MainPID)" = "$pid"

    check_repair_after_tpm_is_cleared

    # The file server loses the directory, which makes the mount stale.
    rm -r /conclave
    eventually fails stat --terse /mnt/backup
    check_restart
}

# The running node still has the key, so the operator directory is not needed.
check_repair_after_tpm_is_cleared() {
    apt-get install --no-install-recommends tpm2-tools
    tpm2_clear
    check_credential_is_reported
    conclave operator protect-keyfile
    can_decrypt "$CREDENTIAL"
}

check_credential_is_reported() {
    fails can_decrypt "$CREDENTIAL"
    fails conclave server --check --config "$CONFIG" 2> check.log
    grep 'conclave operator protect-keyfile' check.log
}

# The disk is in a machine with another TPM, whether it was stolen or the mainboard was replaced.
another_tpm() {
    connect_network
    fails is_in_state Unsealed
    check_credential_is_reported

    load_root_credentials
    conclave operator protect-keyfile --keyfile /media/safe/root.keyfile
    eventually is_in_state Unsealed
    eventually has_secret 'correct horse'
}
