# shellcheck shell=bash
# Stands in for the site around a node: its network, file server, firmware updates and removable disk.

PS4='+ ${SECONDS}s '
# The file server is also the name server. Both are on loopback.
NAS=127.0.0.5

# Retries a command for up to ten minutes.
eventually() {
    local deadline=$((SECONDS + 600))
    until "$@"; do
        test "$SECONDS" -lt "$deadline" || return
        sleep 2
    done
}

# Unlike `!`, this ends the script if the command succeeds.
fails() {
    ! "$@"
}

# Usage: example PAGE HEADING [NUMBER]
# Prints a code block after a heading, by default the first. Of a console block, prints only the commands.
example() {
    awk -v heading="$2" -v wanted="${3:-1}" '
        /^#+ / && !fence { sub(/^#+ /, ""); in_section = $0 == heading }
        /^```/ { fence = fence ? "" : $0; if (fence && in_section) number++; next }
        !fence || !in_section || number != wanted { next }
        fence != "```console" || continued || sub(/^\$ /, "") { print; found = 1; continued = /\\$/ }
        END { exit !found }' "$1"
}

# Runs an example in this shell.
follow() {
    example "$@" > /run/example.sh
    # shellcheck source=/dev/null
    . /run/example.sh
}

prepare_machine() {
    hostnamectl hostname node1
    printf '%s\n' '127.0.0.1 localhost' '10.0.0.1 node1.example.com node1' '10.0.0.9 secrets.example.com' \
        "$NAS nas.example.com" > /etc/hosts
    echo "nameserver $NAS" > /etc/resolv.conf
    echo 'APT::Get::Assume-Yes "true";' > /etc/apt/apt.conf.d/assume-yes
    connect_network
}

# Gives the load balancer a network namespace, because it listens on the same ports as the node.
connect_network() {
    ip netns add balancer
    ip link add site up type veth peer name site netns balancer
    ip address add 10.0.0.1/24 dev site
    ip -netns balancer address add 10.0.0.9/24 dev site
    ip -netns balancer link set site up
}

mount_safe() {
    mount --mkdir LABEL=safe /media/safe
}

export_share() {
    install -d -o 740 /conclave
    echo '/conclave 127.0.0.0/8(rw,no_subtree_check)' > /etc/exports
    printf '[nfsd]\ngrace-time=10\nlease-time=10\n' > /etc/nfs.conf
    systemctl restart nfs-server
}

# Drops the packets to the file server that are longer than $1 bytes, also after a reboot.
drop_packets_over() {
    rule="ip daddr $NAS ip length > $1 drop"
    echo "table ip site { chain input { type filter hook input priority 0; $rule; }; }" > /etc/nftables.conf
    systemctl enable --now nftables
}

block_share() {
    drop_packets_over 0
}

# Only a write is this long, so the checks before it succeed. Later calls wait behind it on the same connection.
block_share_at_next_write() {
    drop_packets_over 600
}

# Returns once the share's cached attributes have expired.
kill_share() {
    block_share
    eventually fails timeout --signal KILL 5 stat --terse /mnt/backup
}

revive_share() {
    systemctl disable --now nftables
}

# Revokes a boot loader, as vendors do. The firmware measures the new list into PCR 7 at the next boot.
update_secure_boot() {
    cat /sys/class/tpm/tpm0/pcr-sha256/7 > pcr7
    efi-updatevar -a -b /usr/lib/efitools/*/HelloWorld.efi dbx
}

check_pcr7_has_changed() {
    test "$(cat /sys/class/tpm/tpm0/pcr-sha256/7)" != "$(cat pcr7)"
}
