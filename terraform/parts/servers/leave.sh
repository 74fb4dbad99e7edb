#!/bin/bash
# The steps that undo a join, also one that has failed. They need neither the cluster nor a working containerd.
# shellcheck disable=SC2153

# The checks refuse a host that has files in these folders.
KUBERNETES_FOLDERS=(/etc/kubernetes /var/lib/kubelet /var/lib/etcd /var/log/pods)
# Kubernetes creates these folders, but other programs may have files in them too.
SHARED_FOLDERS=(/var/log/containers /var/lib/cni{/results,} /etc/systemd/logind.conf.d /usr/libexec/kubernetes{/kubelet-plugins{/volume{/exec,},},})
UNITS=(muster-agent muster-machine kubelet muster-containerd)

stop_unit() {
    [ "$(systemctl show --value -p LoadState "$1")" = not-found ] || systemctl stop "$1"
}

# kill_unit UNIT: also ends the processes that a stop leaves running. The kill fails for a unit that has none.
kill_unit() {
    systemctl kill -s KILL "$1" 2>/dev/null || true
    stop_unit "$1"
}

remove_unit() {
    [ -e "/etc/systemd/system/$1.service" ] || return 0
    systemctl disable -q "$1"
    rm "/etc/systemd/system/$1.service"
}

mounts_below() {
    findmnt -rn -o TARGET | awk -v folder="$1/" 'index($0, folder) == 1' | sort -r
}

# A pod's volume may be the user's storage, so nothing is deleted before it is unmounted. The folder itself may be a disk.
delete_folder() {
    local mount
    [ -d "$1" ] || return 0
    for mount in $(mounts_below "$(realpath "$1")"); do
        umount --lazy "$(printf %b "$mount")" || true
    done
    [ -z "$(mounts_below "$(realpath "$1")")" ] || fail "a file system below $1 is still mounted; unmount it, and repeat the command"
    find "$1/" -xdev -mindepth 1 ! -path "$1/lost+found" -delete
    [ -L "$1" ] || mountpoint -q "$1" || rmdir "$1"
}

# delete_rules PROGRAM TABLE: deletes the rules of `watch`, and the chains of the kubelet and kube-proxy. To restore a
# filtered copy of the table instead would lose what Docker adds meanwhile.
delete_rules() {
    local rules chains chain
    # The kernel may lack this table, or IPv6.
    rules=$("$1" -w -t "$2" -S 2>/dev/null) || return 0
    sed -En "/^-A KUBE-/d; /-j KUBE-|--comment $RULE_MARK/s/^-A/-D/p" <<<"$rules" | xargs -r -L 1 "$1" -w -t "$2"
    chains=$(sed -n '/^-N KUBE-/s/^-N //p' <<<"$rules")
    for chain in $chains; do
        "$1" -w -t "$2" -F "$chain"
    done
    for chain in $chains; do
        "$1" -w -t "$2" -X "$chain"
    done
}

delete_network() {
    local device table
    for device in $BRIDGE $OVERLAY; do
        [ ! -e "/sys/class/net/$device" ] || ip link delete "$device"
    done
    for table in filter nat mangle; do
        delete_rules iptables $table
        delete_rules ip6tables $table
    done
}

delete_shared_files() {
    local file loopback folder
    [ ! -d /var/log/containers ] || find /var/log/containers -lname '/var/log/pods/*' -delete
    for file in /var/lib/cni/results/muster-pods-*-eth0; do
        loopback=${file/muster-pods/cni-loopback}
        rm -f "${loopback%eth0}lo" "$file"
    done
    rm -f /etc/systemd/logind.conf.d/99-kubelet.conf
    for folder in "${SHARED_FOLDERS[@]}"; do
        [ ! -d "$folder" ] || rmdir --ignore-fail-on-non-empty "$folder"
    done
}

reset_node() {
    local unit folder
    rm -f "$SET_UP"
    for unit in muster-agent muster-machine kubelet; do
        stop_unit $unit
    done
    kill_unit kubepods.slice
    kill_unit muster-containerd
    for unit in "${UNITS[@]}"; do
        remove_unit "$unit"
    done
    systemctl daemon-reload
    systemctl reset-failed "${UNITS[@]/%/.service*}"
    for folder in "${KUBERNETES_FOLDERS[@]}" "$RUNTIME_STATE" "$RUNTIME_ROOT" "$ETC/cni"; do
        delete_folder "$folder"
    done
    delete_shared_files
    delete_network
}

# Succeeds on a host that has nothing of this member, and refuses one of another.
check_removal() {
    local member node
    [ -e "$SCRIPT" ] || return 0
    read -r member node _ < <("$SCRIPT" identify)
    [ "$member" = "$MEMBER" ] || fail "it belongs to the member $member, not to $MEMBER"
    [ "$node" = "$NODE" ] || fail "it is the Node $node; name it as in its join"
    answer node "$node"
}

leave() {
    local packages=''
    [ -e "$SCRIPT" ] || return 0
    check_removal
    lock
    reset_node
    delete_folder /var/lib/muster-agent
    delete_folder "${CACHES[0]%/*}"
    rm -f "$HELPER_ARCHIVE" "$CONTACT_FILE"
    [ ! -e "$FOLDER/packages" ] || packages=$(sort -u "$FOLDER/packages" | xargs)
    rm -r "$FOLDER"
    [ -z "$packages" ] || answer stays "the packages $packages"
    answer stays "until the next reboot, IP forwarding and the other settings and modules of the kernel"
}

delete_node() {
    kubectl delete node "$LEAVING" --ignore-not-found --request-timeout=20s >/dev/null
}
