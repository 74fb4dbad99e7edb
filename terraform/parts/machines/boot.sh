#!/bin/bash
# Sets up one machine of a burst member, on Debian or Ubuntu. GPU machines need NVIDIA's driver and container toolkit.
# ../servers runs the same steps on a user's own hosts, so no step may change what other programs of a machine use.
#
#   boot        installs muster, the helper image and Kubernetes, and starts or joins the cluster
#   watch       keeps the helper image and the routes to the other machines' pods, and removes the Nodes of interrupted machines
#   power-off   powers the machine off after POWER_OFF_AFTER seconds without the hub
#
# The agent starts last, when all GPUs are allocatable. So a member that joins is complete, and the hub destroys any other.
# executable.sh has further steps.
set -euo pipefail
# shellcheck source=/dev/null
[ -n "${FOLDER:-}" ] || . "${MUSTER_MACHINE_ENV:-/etc/muster/machine.env}"

KUBERNETES=v1.34.3
DEVICE_PLUGIN=nvcr.io/nvidia/k8s-device-plugin:v0.17.4
# These ranges are outside those of private networks. The machine with the pods 100.96.N.0/24 is 100.97.0.(N+1) in the overlay.
PODS=100.96.0.0/16
PODS_AND_OVERLAY=100.96.0.0/15
SERVICES=100.64.0.0/20
TEN_YEARS=87660h
# Seconds for which the kubelet of a machine with a spot notice is silent before its Node is deleted.
DEAD_AFTER=120
# The agent rewrites this file whenever the hub answers. The control machine copies it into this annotation of its Node.
CONTACT_FILE=/run/muster-contact
CONTACT_KEY=muster.sh/hub-contact
# Each namespace that runs jobs here takes one of these folders as its cache.
CACHES=(/var/lib/muster-caches/cache-{1..128})
# The devices of the pod network, and the comment of its firewall rules.
BRIDGE=muster0
OVERLAY=muster-vxlan
RULE_MARK=muster-machine
# Own hosts have their settings before this script, among them FOLDER, and ADDRESS for their private network.
ETC=${FOLDER:-/etc/muster}
BIN=${FOLDER:-/usr/local}/bin

export KUBECONFIG=/etc/kubernetes/admin.conf PATH=$BIN:$PATH
[ "$ROLE" = control ] || KUBECONFIG=$ETC/nodes.conf

# console.sh looks for these prefixes. Not every image copies a boot script's output to the console.
say() {
    echo "muster-machine: $*" | tee -a "${CONSOLE:-/dev/null}" >&2 || true
}

fail() {
    say "error: $*"
    exit 1
}

put() {
    install -D -m 600 /dev/stdin "$1"
}

digest() {
    sha256sum <"$1" | cut -d' ' -f1
}

# retry COMMAND...
retry() {
    for _ in {1..30}; do
        "$@" && return
        sleep 10
    done
    fail "$1 failed 30 times"
}

# or_say MESSAGE COMMAND...: reports a failure at once, because the hub may read the console before the retries end.
or_say() {
    local output
    output=$("${@:2}" 2>&1) && return
    say "$1 (${output%%$'\n'*})"
    return 1
}

get() {
    curl -q -fsS --connect-timeout 10 --speed-limit 1000 --speed-time 60 "$@"
}

# get_public URL FILE. The query of a signed URL is a secret.
get_public() {
    or_say "cannot download ${1%%\?*}; check the route to the internet" get -L -o "$2" "$1"
}

# download URL SHA256 NAME
download() {
    retry get_public "$1" "$3"
    [ "$(digest "$3")" = "$2" ] || fail "${1%%\?*} does not have the SHA-256 $2"
}

# service NAME COMMAND [SETTING...]
service() {
    printf '%s\n' '[Unit]' {Wants,After}=network-online.target '[Service]' "ExecStart=$2" Restart=always RestartSec=5 "${@:3}" \
        '[Install]' WantedBy=multi-user.target >"/etc/systemd/system/$1.service"
    systemctl enable --now "$1"
}

# A new machine runs its own updates, and `apt-get update` does not wait for their lock. It also fails for a broken
# source that has none of these packages, so only the installation decides. Ubuntu's needrestart would restart other services.
install_packages() {
    apt-get update || true
    DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get -o DPkg::Lock::Timeout=60 install -y --no-remove "$@"
}

find_driver() {
    retry list_gpus
}

list_gpus() {
    or_say "NVIDIA's driver does not work; set the variable image to one with a driver for this GPU" nvidia-smi -L
}

allow_forwarding() {
    modprobe -qa overlay br_netfilter vxlan || true
    sysctl -q net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
}

# Only the control machine of a burst member has no GPUs.
runs_jobs() {
    [[ $LABELS = *nvidia.com/gpu.product=* ]]
}

registration() {
    local flags="{name: node-labels, value: '$LABELS'}, {name: node-ip, value: '${ADDRESS:-}'}" taints=''
    ! runs_jobs || taints=', taints: []'
    echo "{name: '$NODE', criSocket: 'unix://$CONTAINERD_ADDRESS', kubeletExtraArgs: [$flags]$taints}"
}

# Google Cloud presses the power button 30 s before it takes a machine, and the kubelet delays the shutdown for that long.
# With unattended-upgrades installed, it would get no delay at all if it asked for more. A preemption notice comes before
# the button, and does not lengthen the shutdown.
start_cluster() {
    put "$ETC/kubeadm.yaml" <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
bootstrapTokens: [{token: '$NODE_TOKEN', ttl: 1h}]
localAPIEndpoint: {advertiseAddress: '${ADDRESS:-}'}
nodeRegistration: $(registration)
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $KUBERNETES
networking: {podSubnet: $PODS, serviceSubnet: $SERVICES}
certificateValidityPeriod: $TEN_YEARS
caCertificateValidityPeriod: $TEN_YEARS
controllerManager: {extraArgs: [{name: cluster-signing-duration, value: $TEN_YEARS}]}
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
conntrack: {maxPerCore: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
iptables: {localhostNodePorts: false}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
failSwapOn: false
shutdownGracePeriod: 30s
shutdownGracePeriodCriticalPods: 3s
END
    kubeadm init --config "$ETC/kubeadm.yaml" --skip-token-print
    create_node_account
    create_cache_volumes
    start_device_plugin
}

# A kubelet may neither list Nodes nor taint its own. The Node token is in the user data and must be short-lived, so the GPU
# machines use it only to fetch this account's token.
create_node_account() {
    kubectl -n kube-system create serviceaccount muster-nodes
    kubectl create clusterrole muster-nodes --verb=get,list,patch --resource=nodes
    kubectl create clusterrolebinding muster-nodes --clusterrole=muster-nodes --serviceaccount=kube-system:muster-nodes
    kubectl -n kube-system create role muster-nodes --verb=get --resource=secrets --resource-name=muster-nodes
    kubectl -n kube-system create rolebinding muster-nodes --role=muster-nodes --group=system:bootstrappers
    kubectl apply -f - <<END
apiVersion: v1
kind: Secret
metadata: {name: muster-nodes, namespace: kube-system, annotations: {kubernetes.io/service-account.name: muster-nodes}}
type: kubernetes.io/service-account-token
END
}

# A volume names the same folder on every machine, so each machine fills its own copy of a cache.
create_cache_volumes() {
    local folder
    for folder in "${CACHES[@]}"; do
        cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: ${folder##*/}}
spec: {storageClassName: $CACHE_CLASS, accessModes: [ReadWriteMany], capacity: {storage: 1Ti}, hostPath: {path: $folder}}
END
    done | kubectl create -f - >/dev/null
}

# The kubelet applies no fsGroup to a hostPath, and jobs run as any user. The parent folder keeps the machine's users out.
create_cache_folders() {
    install -d -m 700 "${CACHES[0]%/*}"
    install -d -m 777 "${CACHES[@]}"
}

# Only privileged containers still get GPUs by NVIDIA_VISIBLE_DEVICES, and the plugin needs them all. It must also name the
# devices to the kubelet. systemd would not know of them otherwise, and would take them from running jobs at its next reload.
start_device_plugin() {
    kubectl apply -f - <<END
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: nvidia-device-plugin, namespace: kube-system}
spec:
  selector: {matchLabels: {app: nvidia-device-plugin}}
  template:
    metadata: {labels: {app: nvidia-device-plugin}}
    spec:
      priorityClassName: system-node-critical
      containers:
      - name: plugin
        image: $DEVICE_PLUGIN
        env: [{name: DEVICE_LIST_STRATEGY, value: volume-mounts}, {name: PASS_DEVICE_SPECS, value: "true"}]
        securityContext: {privileged: true}
        volumeMounts: [{name: plugins, mountPath: /var/lib/kubelet/device-plugins}]
      volumes: [{name: plugins, hostPath: {path: /var/lib/kubelet/device-plugins}}]
END
}

join_cluster() {
    # The token authenticates the cluster, whose authority does not exist yet when this script is rendered.
    put "$ETC/kubeadm.yaml" <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
discovery: {bootstrapToken: {apiServerEndpoint: '$CONTROL:6443', token: '$NODE_TOKEN', unsafeSkipCAVerification: true}}
nodeRegistration: $(registration)
timeouts: {discovery: ${DISCOVERY_TIMEOUT:-30m}}
END
    kubeadm join --config "$ETC/kubeadm.yaml"
    use_token "$NODE_TOKEN"
    retry use_node_account
}

watch_notices() {
    local command="$BIN/muster agent notices --cloud $CLOUD --node $NODE"
    ((NOTICE_SECONDS == 0)) || command+=" --notice-period ${NOTICE_SECONDS}s"
    service muster-notices "$command" "Environment=KUBECONFIG=$KUBECONFIG"
}

use_token() {
    put "$KUBECONFIG" <<END
apiVersion: v1
kind: Config
current-context: nodes
contexts: [{name: nodes, context: {cluster: member, user: node}}]
clusters: [{name: member, cluster: {server: 'https://$CONTROL:6443', certificate-authority: /etc/kubernetes/pki/ca.crt}}]
users: [{name: node, user: {token: '$1'}}]
END
}

# Fails until the cluster has filled in the Secret.
use_node_account() {
    local token
    token=$(kubectl -n kube-system get secret muster-nodes --request-timeout=20s -o jsonpath='{.data.token}' | base64 -d)
    [ -n "$token" ] && use_token "$token"
}

# nodes JSONPATH: prints one line per Node.
nodes() {
    kubectl get nodes --request-timeout=20s -o jsonpath="{range .items[*]}$1{'\n'}{end}"
}

annotation() {
    nodes "{.metadata.annotations.${1//./\\.}}" | tr -d '\n'
}

# Without --hub, the agent would dial only the replicas' own addresses after its join, and never hub_url.
start_agent() {
    local contact='' addresses=${JOIN_URL//https:/}
    ((POWER_OFF_AFTER == 0)) || contact="--contact-file $CONTACT_FILE"
    say "waiting for $WORKERS machines with $GPUS allocatable GPUs each"
    until [ "$(nodes '{.status.allocatable.nvidia\.com/gpu}' | grep -cx "$GPUS")" -ge "$WORKERS" ]; do
        sleep 5
    done
    # A Node has GPUs only after its pod network is up, so every machine has fetched the account's token.
    kubectl -n kube-system delete secret "bootstrap-token-${NODE_TOKEN%.*}" --ignore-not-found
    run_agent "--hub ${addresses//\//} $contact"
}

# run_agent FLAGS
run_agent() {
    printf '%s\n' "MUSTER_JOIN_TOKEN=$JOIN_TOKEN" MUSTER_ON_NODE=1 | put "$ETC/agent.env"
    service muster-agent "$BIN/muster agent --name $MEMBER --join $JOIN_URL --ca-pin $CA_PIN --join-patience 5m \
        --members-entry $ETC/entry.json --kubeconfig $KUBECONFIG --state /var/lib/muster-agent $1" "EnvironmentFile=$ETC/agent.env"
}

write_entry() {
    local address
    address=$(kubectl get node "$NODE" -o jsonpath='{.status.addresses[?(@.type=="InternalIP")].address}')
    put "$ETC/entry.json" <<<"${ENTRY/CONTROL_ADDRESS/${address%% *}}"
}

wait_for_join() {
    sleep 5
    retry has_joined
}

# has_joined [FILE]: checks for a file that the agent writes when the hub has answered.
has_joined() {
    [ ! -e "${1:-/var/lib/muster-agent/identity.json}" ] || return 0
    say "the agent has not joined: $(journalctl -q -o cat -n 2 _SYSTEMD_UNIT=muster-agent.service | uniq | tr '\n' ' ')"
    return 1
}

# rule TABLE CHAIN RULE...: puts the rule first unless it exists.
rule() {
    local words=("${@:2}" -m comment --comment "$RULE_MARK")
    iptables -w -t "$1" -C "${words[@]}" 2>/dev/null || iptables -w -t "$1" -I "${words[@]}"
}

private_device() {
    if [ -n "${ADDRESS:-}" ]; then
        ip -4 -o address show to "$ADDRESS" | awk 'NR == 1 {print $2}'
    else
        ip -4 route show default | sed -En '1s/.* dev ([^ ]+).*/\1/p'
    fi
}

# systemd would derive the hardware address from the machine's id, which cloned machines share.
start_overlay() {
    local hardware
    allow_forwarding
    hardware=02$(sha256sum <<<"$NODE" | cut -c1-10 | sed 's/../:&/g')
    [ -e /sys/class/net/$OVERLAY ] ||
        ip link add $OVERLAY address "$hardware" up type vxlan id 1 dstport 4789 dev "$(private_device)" ${ADDRESS:+local "$ADDRESS"}
}

# Docker and ufw drop forwarded packets, and a reload of the firewall may delete these rules.
keep_rules() {
    rule filter INPUT -i muster+ -s $PODS_AND_OVERLAY -j ACCEPT
    rule filter FORWARD -i muster+ -s $PODS_AND_OVERLAY -j ACCEPT
    rule filter FORWARD -d $PODS -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
    rule nat POSTROUTING -s $PODS ! -d $PODS_AND_OVERLAY -j MASQUERADE
    # The metadata service would give this script, with its tokens, to any pod. Google Cloud serves DNS at the same address.
    rule mangle FORWARD -s $PODS -d 169.254.169.254 -p tcp ! --dport 53 -j DROP
    # VXLAN has no authentication, and listens on public addresses too.
    rule mangle INPUT ! -i "$(private_device)" -p udp --dport 4789 -j DROP
    [ -z "${ADDRESS:-}" ] || rule mangle INPUT ! -d "$ADDRESS" -p udp --dport 4789 -j DROP
}

keep_routes() {
    local all name address range
    all=$(nodes '{.metadata.name} {.status.addresses[?(@.type=="InternalIP")].address} {.spec.podCIDR}')
    while read -r name address range; do
        [ -z "$range" ] || route "$name" "$address" "$range"
    done <<<"$all"
    for address in $(bridge fdb show dev $OVERLAY | awk '$1 == "00:00:00:00:00:00" {print $3}'); do
        [[ $all = *" $address "* ]] || bridge fdb delete 00:00:00:00:00:00 dev $OVERLAY dst "$address"
    done
}

# route NODE ADDRESS POD_RANGE
route() {
    local overlay=100.97.0.$(($(cut -d. -f3 <<<"$3") + 1))
    if [ "$1" != "$NODE" ]; then
        bridge fdb append 00:00:00:00:00:00 dev $OVERLAY dst "$2"
        ip route replace "$3" via "$overlay" dev $OVERLAY onlink
        return
    fi
    ip address replace "$overlay/24" dev $OVERLAY
    [ -e "$ETC/cni/10-pods.conflist" ] || put "$ETC/cni/10-pods.conflist" <<END
{"cniVersion": "0.4.0", "name": "muster-pods", "plugins": [{
  "type": "bridge", "bridge": "$BRIDGE", "isDefaultGateway": true, "hairpinMode": true, "mtu": $(cat /sys/class/net/$OVERLAY/mtu),
  "ipam": {"type": "host-local", "subnet": "$3", "dataDir": "$RUNTIME_STATE/addresses"}}]}
END
}

# No cloud controller runs here, and the jobs of a dead machine only move when its Node is gone.
remove_interrupted() {
    local name since notice
    local silent='{.status.conditions[?(@.reason=="NodeStatusUnknown")].lastTransitionTime}'
    nodes "{.metadata.name},$silent,{.spec.taints[?(@.key==\"muster.sh/spot-notice\")].key}" |
        while IFS=, read -r name since notice; do
            if [ -n "$since" ] && [ -n "$notice" ] && (($(date +%s) - $(date -d "${since##* }" +%s) > DEAD_AFTER)); then
                kubectl delete node "$name" --wait=false
            fi
        done
}

# Unlike the time of day, this never jumps.
seconds_since_boot() {
    cut -d. -f1 /proc/uptime
}

# Prints a text that changes whenever the hub has answered the agent, or nothing.
hub_contact() {
    if [ "$ROLE" = control ]; then
        cat "$CONTACT_FILE"
    else
        annotation $CONTACT_KEY
    fi
}

# Each machine decides alone, so GPU machines also power off when their control machine is dead.
power_off_without_hub() {
    local known='' contact changed_at
    local pause=$((POWER_OFF_AFTER < 600 ? POWER_OFF_AFTER / 10 + 1 : 60))
    changed_at=$(seconds_since_boot)
    while (($(seconds_since_boot) - changed_at < POWER_OFF_AFTER)); do
        sleep "$pause"
        contact=$(hub_contact 2>/dev/null | tr -d '\n') || continue
        if [ -n "$contact" ] && [ "$contact" != "$known" ]; then
            known=$contact
            changed_at=$(seconds_since_boot)
            [ "$ROLE" != control ] || kubectl annotate node "$NODE" --overwrite --request-timeout=20s "$CONTACT_KEY=$contact" >/dev/null || true
        fi
    done
    say "no contact with the hub for $POWER_OFF_AFTER s; powering off"
    retry systemctl poweroff --ignore-inhibitors
}

step() {
    STEP=$1
    say "step $*"
    "$@"
}

boot_control() {
    step install_muster
    step install_programs
    step start_runtime
    step start_cluster
    step share_muster
    step start_watch
    step write_entry
    step start_agent
    step wait_for_join
}

boot_worker() {
    step find_driver
    step install_programs
    step start_runtime
    step join_cluster
    step install_muster
    step watch_notices
    step start_watch
}

# GPUs become allocatable only when `watch` runs, so no job finds a Node without the helper image.
start_watch() {
    create_cache_folders
    make_helper_image
    retry import_helper_image
    service muster-machine "${SCRIPT:-$0} watch"
}

# The steps keep their temporary files in the current folder.
boot() {
    mkdir -m 700 /var/lib/muster-boot
    cd /var/lib/muster-boot
    trap '(($? == 0)) || say "error: the step $STEP failed"; rm -r /var/lib/muster-boot' EXIT
    "boot_$ROLE"
    say ready
}

case ${1:-} in
boot)
    # This comes first, so that a machine whose boot fails also powers off.
    ((POWER_OFF_AFTER == 0)) || service muster-power-off "$0 power-off"
    boot
    ;;
watch)
    start_overlay
    while true; do
        keep_rules
        keep_routes
        [ "$ROLE" != control ] || remove_interrupted
        keep_helper_image || true
        sleep 10
    done
    ;;
power-off) power_off_without_hub ;;
esac
