#!/bin/sh
# member.sh create NUMBER|list|destroy|console. A machine is the folder WORK/cloud/POOL/INTENT/NUMBER, and has the address 192.0.2.NUMBER.
set -eu
pool=${WORK:?}/cloud/$BURST_POOL

start() {
    # Each kubelet needs cgroups of its own.
    for hierarchy in $(findmnt -rn -t cgroup,cgroup2 -o TARGET); do
        group=$hierarchy/muster-${WORK##*/}-$1
        mkdir -p "$group"
        case $hierarchy in */cpuset) cp "$hierarchy/cpuset.cpus" "$hierarchy/cpuset.mems" "$group" ;; esac
        echo $$ >"$group/cgroup.procs"
    done
    mount -t tmpfs tmpfs /run
    mount -t overlay overlay -o "lowerdir=$WORK/image:$TOOLS/rootfs,upperdir=upper,workdir=work" root
    echo $$ >pid
    SYSTEMD_NSPAWN_API_VFS_WRITABLE=network SYSTEMD_SECCOMP=0 exec systemd-nspawn --register=no --keep-unit --console=pipe \
        -D root -M "machine-$1" --capability=all --network-bridge=cloud --resolv-conf=off --link-journal=no --kill-signal=KILL \
        --bind "$PWD/containerd:/var/lib/muster-containerd" --bind "$PWD/console:/dev/console" \
        ${LAUNCHER_TOOLS:+--bind-ro "$LAUNCHER_TOOLS"} /sbin/power-on "$1"
}

case $1 in
create)
    mkdir -p "$pool/$BURST_INTENT/$2"
    cd "$pool/$BURST_INTENT/$2"
    mkdir upper work root containerd
    printf %s "$USER_DATA" >upper/user-data
    [ "${BURST_VAR_has_driver:-}" = false ] || install -D /usr/bin/true upper/usr/bin/nvidia-smi
    setsid -f unshare --mount sh "$BURST_SCRIPT" start "$2" </dev/null >>console 2>&1
    ;;
start) start "$2" ;;
list) [ ! -d "$pool" ] || ls "$pool" ;;
console)
    for folder in "$pool/$BURST_INTENT"/*; do
        echo "machine-${folder##*/} $folder/console"
    done | sh "$(dirname "$0")/machines/console.sh" "cat \$1"
    ;;
destroy)
    for file in "$pool/$BURST_INTENT"/*/pid; do
        [ ! -e "$file" ] || { kill "$(cat "$file")" && tail --pid "$(cat "$file")" -f /dev/null; }
    done
    rm -rf "${pool:?}/$BURST_INTENT"
    ;;
esac
