# Installs, upgrades and removes the packages in `first` and `second` on the system in `root`. Every command must
# succeed. That system is Debian, so RPM runs the real scriptlets but cannot check the dependencies.

rpm() {
    command rpm --root "$PWD/root" --dbpath /var/lib/rpm "$@"
}
owners() {
    chroot root stat --format='%u:%g %a' "$@" | uniq
}

rpm --force-debian --nodeps --install first/*.rpm > said
grep 'conclave dev' said
test "$(owners /etc/conclave /var/lib/conclave)" = '740:740 700'
test "$(owners /var/log/conclave)" = '740:740 750'
test "$(owners /usr/bin/conclave)" = '0:0 755'
grep '^Type=notify' root/usr/lib/systemd/system/conclave.service
test -s root/usr/share/doc/conclave/manual.html
test -s root/usr/share/conclave/proto/conclave/secrets/v1/secrets.proto
rpm --query --requires conclave | grep '^libc.so.6(GLIBC_'

# An upgrade keeps the node's configuration, and the unit stays enabled.
echo '# node 1' > root/etc/conclave/conclave.toml
touch root/etc/conclave/root.keyfile root/var/lib/conclave/data
link=root/etc/systemd/system/multi-user.target.wants/conclave.service
mkdir -p "${link%/*}"
ln -s /usr/lib/systemd/system/conclave.service "$link"
rpm --force-debian --nodeps --upgrade second/*.rpm > said
grep 'systemctl restart conclave' said
test "$(rpm --query --queryformat '%{RELEASE}' conclave)" = 20231114.221321
test "$(cat root/etc/conclave/conclave.toml)" = '# node 1'
test -L "$link"

rpm --force-debian --nodeps --erase conclave > said
grep /var/lib/conclave said
test ! -e root/usr/bin/conclave
test ! -L "$link"
ls root/etc/conclave/root.keyfile root/etc/conclave/conclave.toml.rpmsave root/var/lib/conclave/data
