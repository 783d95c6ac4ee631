# Packages the files that `cargo xtask dist` has staged in the build root. It also defines the conclave_* macros.
# The scriptlets behave like those in ../deb: they never start, restart or stop a node.

# The staged files are final.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _build_name_fmt %%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm
# Reproducible builds.
%global _buildhost reproducible
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1
# SHA-256. RPM rejects MD5 file digests in FIPS mode.
%global _binary_filedigest_algorithm 8

Name: conclave
Version: %{conclave_version}
Release: %{conclave_release}
Summary: %{conclave_summary}
License: Apache-2.0
Requires(pre): shadow-utils
Recommends: ca-certificates
Recommends: logrotate
# Without it, systemd cannot encrypt the keyfile with a TPM.
Recommends: tpm2-tss
Provides: user(conclave) group(conclave)

%description
Conclave stores encrypted secrets on a Raft cluster of three or five nodes.
Applications read them with an AWS SDK or over gRPC. This package contains
the server and the command-line client.

%pre
set -e
# Every node needs the same IDs to read backups on a network share. An existing user or group is left as it is.
getent group conclave > /dev/null ||
    groupadd --system --gid 740 conclave 2> /dev/null ||
    groupadd --system conclave
add_user() {
    useradd --system --gid conclave --home-dir /var/lib/conclave --shell /usr/sbin/nologin "$@" conclave
}
if ! getent passwd conclave > /dev/null && ! add_user --uid 740 2> /dev/null; then
    add_user
    echo "warning: UID 740 is taken, so conclave has UID $(id -u conclave). Use the same UID on all nodes." >&2
fi

%post
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || true
    # Reads only the mount table, because the share may be down.
    for path in $(systemctl show --value --property ReadWritePaths conclave || true); do
        grep -E '^[^ ]+ [^ ]+ (nfs4?|cifs|smb3) ' /proc/mounts | while read -r _ share _; do
            case "${path#-}/" in "$share"/*)
                echo "warning: the node cannot start while $share is down, because its unit has ReadWritePaths=$path." \
                    'See "Shares and the systemd unit" in the manual.' >&2
            esac
        done
    done
fi
# The argument is the number of installed versions.
if [ "$1" = 1 ]; then
    cat << 'END'
Conclave is installed. No node was started.
  Try it (as any user):         conclave dev
  Set up a production node:     see /usr/share/doc/conclave/manual.html
END
else
    cat << 'END'
A running node keeps using the old binary until you restart it: systemctl restart conclave
Restart the nodes one at a time, and the leader last.
END
fi

%postun
[ "$1" = 0 ] || exit 0
# Remove the symlink from `systemctl enable`, unless it points to a unit installed outside the package.
link=/etc/systemd/system/multi-user.target.wants/conclave.service
[ -e "$link" ] || rm -f "$link"
# RPM has already removed the directory if it was empty.
if [ -d /var/lib/conclave ]; then
    cat << 'END'
The node's data in /var/lib/conclave and its keys in /etc/conclave were not removed.
If the node is still running, stop it with: systemctl stop conclave
END
fi

%files
%defattr(-, root, root, -)
/usr/bin/conclave
/usr/lib/systemd/system/conclave.service
/usr/share/bash-completion/completions/conclave
/usr/share/conclave
/usr/share/fish/vendor_completions.d/conclave.fish
/usr/share/zsh/site-functions/_conclave
%doc /usr/share/doc/conclave
%doc /usr/share/man/man1/*
%license /usr/share/licenses/conclave
%dir %attr(0700, conclave, conclave) /etc/conclave
%config(noreplace) %attr(0644, conclave, conclave) /etc/conclave/conclave.toml
%config(noreplace) /etc/logrotate.d/conclave
%dir %attr(0700, conclave, conclave) /var/lib/conclave
%dir %attr(0750, conclave, conclave) /var/log/conclave
