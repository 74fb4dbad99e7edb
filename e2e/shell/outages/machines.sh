# shellcheck shell=bash
# Machines for a session in a sandbox. Each has its own network, /etc/muster, /run and disk, and they share a switch.
# The session itself is the users' machine, 10.0.0.100.

declare -A MACHINES
DISK=/var/lib/muster-hub
# A tmpfs takes memory only for its files. This size leaves 1 GiB above the store's default reserve.
DISK_SIZE=3g

# Gives all machines what the package installs. The sandbox's mounts hide these changes from the real machine.
install_package() {
    mkdir layers programs
    mount -t tmpfs tmpfs layers
    mkdir layers/{upper,work}
    mount -t overlay -o "lowerdir=/etc,upperdir=$PWD/layers/upper,workdir=$PWD/layers/work" overlay /etc
    mkdir -p /etc/muster
    systemd-sysusers "$CHECKOUT/packaging/systemd/muster.conf"
    mount --bind "$CHECKOUT/packaging/systemd" /usr/lib/systemd/system

    # The units' users may be unable to read the checkout and the build folder.
    install "$CHECKOUT"/e2e/shell/{package/systemctl,daily/small_model.py} programs
    touch programs/muster
    mount --bind bin/muster programs/muster
    mount --rbind programs /usr/local/sbin
}

create_switch() {
    ip link add switch address 02:00:00:00:00:01 type bridge
    ip address add 10.0.0.100/24 dev switch
    ip link set switch up
}

# create_machine NAME ADDRESS
create_machine() {
    unshare --net --mount sleep infinity &
    MACHINES[$1]=$!
    eventually grep -qx sleep "/proc/$!/comm"
    ip link add "to-$1" type veth peer name eth0 netns $!
    ip link set "to-$1" master switch up
    on "$1" "ip link set lo up; ip link set eth0 up; ip address add $2/24 dev eth0
        for folder in /etc/muster /run /var/lib; do mount -t tmpfs -o mode=755 tmpfs \$folder; done
        mkdir $DISK /var/lib/haproxy
        mount -t tmpfs -o size=$DISK_SIZE tmpfs $DISK"
}

# on MACHINE SCRIPT: runs a script as root. Its output, and that of the units that it starts, goes to MACHINE.log.
on() {
    nsenter --target "${MACHINES[$1]}" --net --mount --wd="$PWD" \
        env PATH=/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin bash -eo pipefail -c "$2" >>"$1.log" 2>&1
}

# stop_unit MACHINE UNIT SIGNAL
stop_unit() {
    on "$1" "kill -s $3 \$(cat /run/$2.pid)"
    eventually has_ended "$1" "$2"
}

# has_ended MACHINE UNIT
has_ended() {
    on "$1" "test ! -e /proc/\$(cat /run/$2.pid)"
}

start_replica() {
    on "$1" 'systemctl enable --now muster-controller'
}

# Leaves room for the log, but much less than the store's reserve.
shrink_disk() {
    on "$1" "mount -o remount,size=\$((\$(df -m --output=used $DISK | tail -1) + 64))m $DISK"
}

# Takes the last byte of a shrunken disk.
fill_disk() {
    on "$1" "! cat /dev/zero >>$DISK/ballast"
}

free_disk() {
    on "$1" "rm -f $DISK/ballast; mount -o remount,size=$DISK_SIZE $DISK"
}

# The machine's link stays up, so its packets vanish without an error at either end.
cut_off() {
    ip link set "to-$1" nomaster
}

reconnect() {
    ip link set "to-$1" master switch
}
