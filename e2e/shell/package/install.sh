# Builds the packages, and a root with only dpkg, a shell, basic tools and their libraries. inside.sh continues there.
set -x
umask 022
here=$CHECKOUT/e2e/shell/package
mkdir fs
mount -t tmpfs -o mode=755 tmpfs fs
mkdir -p fs/{bin,dev,etc,proc,run/systemd/system,srv,tmp,usr/bin,var/lib/dpkg,var/log}
(umask 077; CARGO_MANIFEST_DIR=$CHECKOUT/xtask xtask dist --executable bin/muster --out fs/srv)

# The root has no ld.so.cache, so it gets Debian's libraries, and not those in another compiler's folder.
libraries() {
    { LD_LIBRARY_PATH=/lib/$(uname -m)-linux-gnu ldd "$1" || true; } | { grep -o '/[^ ]*' || true; } | xargs -r cp -L --parents -t fs
}
for tool in sh bash cat chown diff dpkg dpkg-deb dpkg-split grep install ldconfig mkdir rm sed setpriv sleep start-stop-daemon \
    systemd-sysusers tar; do
    cp "$(type -P $tool)" fs/bin
    libraries fs/bin/$tool
done
libraries bin/muster
# dpkg checks the package's dependencies against the versions of these libraries.
dpkg-query -W -f 'Package: ${Package}\nStatus: ${Status}\nVersion: ${Version}\nArchitecture: ${Architecture}\nMaintainer: -\nDescription: -\n\n' \
    {libc6,libgcc-s1}:"$(dpkg --print-architecture)" > fs/var/lib/dpkg/status
echo 'root:x:0:0::/srv:/bin/sh' > fs/etc/passwd
echo 'root:x:0:' > fs/etc/group
echo '127.0.0.1 localhost' > fs/etc/hosts
for device in null urandom; do
    touch fs/dev/$device
    mount --bind /dev/$device fs/dev/$device
done
mount -t proc proc fs/proc
install "$here/systemctl" "$here/inside.sh" fs/bin
sed -n -e 's/^$ export /export /p' -e '/^cat > job.yaml/,/^muster logs/p' "$CHECKOUT/README.md" > fs/srv/readme.sh
# This hub has one replica and no shared address.
sed -n '/^<!-- tested by: e2e.shell.package/,/^```$/{/^```\|^<!--/!p}' "$CHECKOUT/docs/operate/packages.md" |
    sed -e 's/hub.example.com/localhost/g' -e 's/10.0.0.1/127.0.0.1/g' > fs/srv/units.sh
env -i HOME=/srv PATH=/usr/bin:/bin "$(type -P chroot)" fs inside.sh

# The archive has the same units, and systemd accepts each of their lines.
mkdir prefix
tar -xf fs/srv/muster-*.tar.gz -C prefix --strip-components=1
mount --bind prefix /usr/local
/usr/local/bin/muster --version
systemd-analyze verify --man=no /usr/local/lib/systemd/system/muster-{agent,controller}.service 2>&1 | tee complaints
test "$(grep -c muster complaints)" = 0
