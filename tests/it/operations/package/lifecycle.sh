# Installs, upgrades and removes the package on a clean Debian system without systemd. Every command must succeed. The
# arguments are two free ports.

dpkg --install /first/conclave_*.deb > said
grep 'conclave dev' said
test "$(id -u conclave):$(id -g conclave)" = 740:740
test -z "$(dpkg --verify conclave)"
grep '^openraft@' /usr/share/doc/conclave/THIRD-PARTY-LICENSES.txt
test "$(stat --format='%U %a' /etc/conclave /var/lib/conclave | uniq)" = 'conclave 700'
test "$(stat --format='%U:%G %a' /var/log/conclave)" = 'conclave:conclave 750'
test -s /usr/share/conclave/proto/conclave/secrets/v1/secrets.proto
zcat /usr/share/doc/conclave/changelog.gz | grep '^conclave ('
grep /usr/share/common-licenses/Apache-2.0 /usr/share/doc/conclave/copyright

# The package and the archive both contain the man pages and the manual, whose relative links resolve.
mkdir /unpacked
tar -xf /first/conclave-docs.tar.gz -C /unpacked
for prefix in /usr /unpacked; do
    zgrep -q '^.SH SUBCOMMANDS' $prefix/share/man/man1/conclave.1.gz
    zgrep -q '^.SH EXAMPLES' $prefix/share/man/man1/conclave-secret-get.1.gz
    test -s $prefix/share/doc/conclave/manual.html
    find $prefix/share/doc/conclave -name '*.md' > pages
    sh -eu -c 'while read -r page; do
        for link in $(sed "/^ *\`\`\`/,/^ *\`\`\`/d" "$page" | grep -o "]([^)#]*" | cut -c 3- | grep -v ://); do
            test -e "${page%/*}/$link" || { echo "$page: broken link to $link"; exit 1; }
        done
    done' < pages
done

# An unprivileged user runs a development cluster.
useradd --home-dir /anna --create-home anna
setpriv --reuid=anna --regid=anna --init-groups --reset-env sh -eux -c '
    cd
    conclave dev --nodes 1 --data-dir cluster > said &
    until grep ^ready said; do kill -0 $!; sleep 0.1; done
    . cluster/env
    printf %s hunter2 | conclave secret create db
    test "$(conclave secret get db)" = hunter2
    kill $!
    wait $!
'

# Set up a node as the manual describes.
conclave operator init --dir operator --account-id 123456789012
conclave operator issue-node --dir operator --id 1 --host 127.0.0.1 --bind 127.0.0.1 \
    --client-port "$1" --peer-port "$2" --first --install-dir /etc/conclave --out node1
cp -rT node1 /etc/conclave
mv /etc/conclave/data /var/lib/conclave/data
chown -R conclave:conclave /etc/conclave /var/lib/conclave
printf '[audit.file]\npath = "/var/log/conclave/audit.json"\n' >> /etc/conclave/conclave.toml
# Use the same umask as the systemd unit.
setpriv --reuid=conclave --regid=conclave --init-groups --reset-env \
    sh -c 'umask 077 && exec conclave server --config /etc/conclave/conclave.toml' &
node=$!
. operator/env
until conclave cluster status; do kill -0 $node; sleep 0.1; done
printf %s hunter2 | conclave secret create db

# A log shipper in the node's group can read the audit file.
until grep -q CreateSecret /var/log/conclave/audit.json; do kill -0 $node; sleep 0.1; done
setpriv --reuid=anna --regid=anna --groups=conclave grep -q CreateSecret /var/log/conclave/audit.json

# An upgrade replaces the binary without affecting the running process or its configuration.
dpkg --install /second/conclave_*.deb > said
grep 'systemctl restart conclave' said
test "$(readlink /proc/$node/exe)" = '/usr/bin/conclave (deleted)'
test "$(conclave secret get db)" = hunter2
grep "127.0.0.1:$1" /etc/conclave/conclave.toml

# The node and its data survive removal of the package.
for step in --remove --purge; do
    dpkg $step conclave > said
    grep /var/lib/conclave said
done
test ! -e /usr/bin/conclave
test "$(/second/conclave secret get db)" = hunter2
ls /etc/conclave/root.keyfile /var/lib/conclave/data/keyring

# If another user has the fixed ID, the package picks a free one and says so.
kill $node
wait $node
userdel conclave
useradd --system --uid 740 other
dpkg --install /second/conclave_*.deb 2> said
grep "UID 740 is taken, so conclave has UID $(id -u conclave)" said
