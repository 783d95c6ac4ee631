# shellcheck shell=bash
# Installs release 0.6.0 as its own manual said, and upgrades it. That release bound the keyfile to PCR 7, or skipped the TPM.

upgrade() {
    prepare_machine
    export_share
    mount_safe
    install_previous_release

    apt install ./conclave_*.deb 2>&1 | tee upgrade.log
    grep 'warning: the node cannot start while /mnt/backup is down' upgrade.log
    rm /etc/systemd/system/conclave.service.d/backups.conf
    systemctl daemon-reload
    check_restart
    cp "$CREDENTIAL" previous.credential
    can_decrypt previous.credential
    check_repair 'PCR 7'

    # This is what the previous release stored if the TPM libraries were missing.
    systemd-creds encrypt --with-key host --name conclave.keyfile /media/safe/root.keyfile "$CREDENTIAL"
    check_restart
    check_repair 'does not use its TPM'

    update_secure_boot
}

install_previous_release() {
    apt install ./previous/conclave.deb
    follow previous/install.md 'Prepare the machines'
    follow previous/install.md '1. Create the first node'
    create_secret
    follow previous/install.md '4. Schedule backups'
    check_backups_reach_share
    # Its manual recommended such a drop-in for other shares.
    printf '[Service]\nReadWritePaths=-/mnt/backup\n' > /etc/systemd/system/conclave.service.d/backups.conf
}

check_repair() {
    eventually health_reports "$1"
    health_reports 'conclave operator protect-keyfile'
    fails passes_production_check keyfile
    conclave operator protect-keyfile
    eventually passes_production_check keyfile
}

reboot_after_update() {
    connect_network
    check_pcr7_has_changed
    fails can_decrypt previous.credential
    is_in_state Unsealed
    load_root_credentials
    eventually has_secret 'correct horse'

    # The schedule is still the one that the previous release stored.
    touch /run/rebooted
    printf %s 'a change' | conclave secret create changes/reboot
    eventually has_backup_newer_than /run/rebooted

    check_share_failure_during_write
}

# The previous guide's mount is a hard one, so the kernel cannot even kill a process that has unwritten data.
check_share_failure_during_write() {
    printf '[audit.file]\npath = "/mnt/backup/audit.json"\n' >> "$CONFIG"
    check_restart
    eventually grep -q GetSecretValue /conclave/audit.json
    block_share_at_next_write
    has_secret 'correct horse'
    eventually is_waiting_in folio_wait

    timeout 300 systemctl restart conclave
    is_in_state Unsealed
    eventually has_secret 'correct horse'

    # Unwritten data would keep the machine from shutting down, because its file server stops first.
    revive_share
    systemctl stop conclave
    sync
}
