# shellcheck shell=bash
# Installs the previous release as its own manual said, and upgrades it.

upgrade() {
    prepare_machine
    export_share
    mount_safe
    install_previous_release

    apt install ./conclave_*.deb
    check_restart
    eventually passes_production_check keyfile

    update_secure_boot
}

install_previous_release() {
    apt install ./previous/conclave.deb
    follow previous/install.md 'Prepare the machines'
    follow previous/install.md '1. Create the first node'
    create_secret
    follow previous/install.md '4. Schedule backups'
    check_backups_reach_share
}

reboot_after_update() {
    connect_network
    check_pcr7_has_changed
    is_in_state Unsealed
    load_root_credentials
    eventually has_secret 'correct horse'

    # The schedule is still the one that the previous release stored.
    touch /run/rebooted
    printf %s 'a change' | conclave secret create changes/reboot
    eventually has_backup_newer_than /run/rebooted

    check_share_failure_during_write
}

# The kernel cannot even kill a process that has unwritten data, until the write fails or completes.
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
