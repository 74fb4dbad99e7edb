#!/bin/bash
# The checks of a host before a join. They leave nothing behind.
# shellcheck disable=SC2153

# The other hosts must reach the shared ports. The others must only be free.
SHARED_PORTS=(tcp/10250 udp/4789)
LOCAL_PORTS=(tcp/10248 tcp/10249 tcp/10256)
if [ "$ROLE" = control ]; then
    SHARED_PORTS+=(tcp/6443 udp/7460)
    LOCAL_PORTS+=(tcp/2379 tcp/2380 tcp/2381 tcp/10257 tcp/10259)
fi

# Its arguments are an address and ports. It accepts connections, and returns datagrams. Debian and Ubuntu always have Perl.
# shellcheck disable=SC2016
LISTENER='
    use IO::Socket::INET;
    use IO::Select;
    my ($address, @ports) = @ARGV;
    my ($datagrams, @streams) = IO::Select->new;
    for (@ports) {
        my ($protocol, $port) = split "/";
        my %options = (LocalAddr => $address, LocalPort => $port, Proto => $protocol, ReuseAddr => 1);
        $options{Listen} = 1024 if $protocol eq "tcp";
        my $socket = IO::Socket::INET->new(%options) or die "$_: $!";
        $protocol eq "tcp" ? push @streams, $socket : $datagrams->add($socket);
    }
    system "systemd-notify", "--ready";
    while (my @ready = $datagrams->can_read) {
        for (@ready) { my $peer = $_->recv(my $text, 64); $_->send($text, 0, $peer) }
    }
    sleep;
'

problem() {
    answer problem "$*"
}

has_files() {
    [ -d "$1" ] && [ -n "$(find "$1" -mindepth 1 -maxdepth 1 ! -name lost+found -print -quit)" ]
}

# is_older VERSION MINIMUM
is_older() {
    dpkg --compare-versions "$1" lt "$2"
}

version_of() {
    "$@" 2>/dev/null | sed -En '1s/^(.* )?v?([0-9]+\.[0-9]+\.[0-9]+).*/\2/p'
}

# is_in_use PROTOCOL/PORT
is_in_use() {
    [ -n "$(ss -Hln "--${1%/*}" "sport = :${1#*/}")" ]
}

check_system() {
    local program
    grep -Eqs '^ID(_LIKE)?=.*(debian|ubuntu)' /etc/os-release || fail "it runs neither Debian nor Ubuntu; join it without --as-cluster"
    [ -d /run/systemd/system ] || fail "it does not run systemd; join it without --as-cluster"
    for program in ip ss; do
        command -v $program >/dev/null || fail "it lacks the program $program; install the package iproute2"
    done
}

check_identity() {
    local member node role
    read -r member node role _ < <("$SCRIPT" identify)
    [ "$member" = "$MEMBER" ] || fail "it belongs to the member $member; run \`muster cluster remove $member --ssh HOST\` first"
    [ "$node" = "$NODE" ] || fail "it is the Node $node already; name each host once, and as in its first join"
    [ "$role" = "$ROLE" ] || fail "an earlier join had another first host; keep that order, or run \`muster cluster remove $member --ssh HOST\` first"
}

# Prints the evidence of another Kubernetes.
other_kubernetes() {
    local folder
    { grep -shxE 'kubelet|kubelite|k0s|k3s.*|rke2' /proc/[0-9]*/comm || true; } | sed 's/^/the process /'
    ! systemctl cat kubelet &>/dev/null || echo "the unit kubelet"
    for folder in "${KUBERNETES_FOLDERS[@]}"; do
        ! has_files "$folder" || echo "files in $folder"
    done
}

# A removal deletes these units and folders, so they must not be another program's.
check_unused() {
    local evidence port
    evidence=$(other_kubernetes | sed -n 1p)
    [ -z "$evidence" ] || fail "it has Kubernetes already ($evidence); join that cluster with --kubernetes, or uninstall it"
    if systemctl is-enabled -q muster-agent 2>/dev/null || has_files /var/lib/muster-agent; then
        problem "it has an agent already; remove that member, disable the unit muster-agent, and delete /var/lib/muster-agent"
    fi
    for port in "${SHARED_PORTS[@]}" "${LOCAL_PORTS[@]}"; do
        ! is_in_use "$port" || problem "the port $port is in use; stop the program that \`ss -lnp sport = :${port#*/}\` names"
    done
    check_ranges
    check_disk
}

check_ranges() {
    local range
    for range in $PODS_AND_OVERLAY $SERVICES; do
        if [ -n "$(ip -4 route show table all root "$range")" ]; then
            problem "it has a route into $range, which the cluster needs; move that network"
        fi
    done
}

# The kubelet starts no pod on a fuller disk.
check_disk() {
    local folder used
    for folder in "$RUNTIME_ROOT" /var/lib/kubelet; do
        [ -d "$folder" ] || folder=/var/lib
        used=$(df --output=pcent "$folder" | tr -dc 0-9)
        if ((used >= 85)); then
            problem "the disk of $folder is $used % full, and Kubernetes needs 15 % free; delete files"
            return
        fi
    done
}

gpu_models() {
    nvidia-smi --query-gpu=name --format=csv,noheader | sed -E 's/[^A-Za-z0-9._ -]//g; s/ +/-/g'
}

check_gpus() {
    local models
    if ! models=$(gpu_models 2>/dev/null | sort -u) || [ -z "$models" ]; then
        problem "NVIDIA's driver does not work; install it, so that nvidia-smi lists the GPUs"
    elif [[ $models = *$'\n'* ]]; then
        problem "it has several GPU models (${models//$'\n'/, }); join it without --as-cluster"
    else
        answer gpu "$models"
    fi
}

check_runtime() {
    local version
    version=$(version_of nvidia-container-runtime-hook -version) || true
    if ! command -v nvidia-container-runtime >/dev/null || is_older "${version:-0}" 1.14; then
        problem "it lacks NVIDIA's container toolkit 1.14 or newer; install the package nvidia-container-toolkit"
    fi
    version=$(version_of containerd --version) || true
    if [ -n "$version" ] && is_older "$version" 1.6; then
        problem "its containerd is $version; upgrade it to 1.6 or newer"
    fi
}

# The bridges of containers and virtual machines have private addresses too.
private_addresses() {
    local range
    for range in ${NETWORK:-10.0.0.0/8 172.16.0.0/12 192.168.0.0/16}; do
        ip -4 -o address show up scope global to "$range"
    done | awk '$2 !~ /^(docker|br-|virbr|lxdbr|lxcbr|podman|cni|muster)/ {sub("/.*", "", $4); print $4}'
}

check_address() {
    local found
    mapfile -t found < <(private_addresses)
    case ${#found[@]} in
    1) answer address "${found[0]}" ;;
    0) problem "it has no address in ${NETWORK:-a private network}; name the hosts' network with --network" ;;
    *) problem "it has several addresses (${found[*]}); name the hosts' network with --network" ;;
    esac
}

# Certificates and the other hosts' routes have the address of the first join.
check_earlier_address() {
    read -r _ _ _ ADDRESS < <("$SCRIPT" identify)
    [ -n "$(private_device)" ] || problem "it has lost its address $ADDRESS; restore that, or remove the host and join it again"
    answer address "$ADDRESS"
}

check() {
    check_system
    stop_listening
    if [ -e "$SCRIPT" ]; then
        lock
        check_identity
    fi
    if is_set_up; then
        check_earlier_address
        answer kubernetes "$(kubeadm version -o short)"
    else
        [ -e "$SCRIPT" ] || check_unused
        check_address
    fi
    check_gpus
    check_runtime
    [ ! -e "$BIN/muster" ] || answer executable "$(digest "$BIN/muster")"
    ! compgen -G '/dev/infiniband/uverbs*' >/dev/null || answer rdma yes
    answer packages "$(missing_packages | xargs)"
    answer architecture "$(uname -m)"
    answer time "$(date +%s)"
}

# Answers with the ports that the other hosts can try. The cluster's own UDP ports return nothing.
listen() {
    local port free=()
    for port in "${SHARED_PORTS[@]}"; do
        if ! is_in_use "$port"; then
            free+=("$port")
        elif [[ $port = udp/* ]]; then
            continue
        fi
        answer target "$ADDRESS/$port"
    done
    systemd-run -q --collect --unit muster-port-check -p Type=notify -p NotifyAccess=all -p RuntimeMaxSec=10m \
        -p "StandardInputData=$(base64 -w 0 <<<"$LISTENER")" -p StandardInput=data perl - "$ADDRESS" "${free[@]}"
}

stop_listening() {
    ! systemctl is-active -q muster-port-check || systemctl stop muster-port-check
}

# reaches HOST PROTOCOL PORT
reaches() {
    local talk=''
    [ "$2" = tcp ] || talk='&& echo >&3 && read -rn1 <&3'
    for _ in 1 2 3; do
        ! timeout 3 bash -c "exec 3<>\"\$0\" $talk" "/dev/$2/$1/$3" 2>/dev/null || return 0
    done
    return 1
}

reaches_hub() {
    local url host
    for url in ${JOIN_URL//,/ }; do
        url=${url#https://}
        url=${url%/}
        [[ $url =~ :[0-9]+$ ]] || url+=:443
        host=${url%:*}
        ! reaches "${host//[\[\]]/}" tcp "${url##*:}" || return 0
    done
    return 1
}

probe_target() {
    local address protocol port
    IFS=/ read -r address protocol port <<<"$1"
    [ "$address" = "$ADDRESS" ] || reaches "$address" "$protocol" "$port" ||
        problem "it cannot reach $address at the port $protocol/$port; open that for $ADDRESS in the firewalls"
}

probe() {
    local target
    for target in $TARGETS; do
        probe_target "$target" &
    done
    wait
    if [ "$ROLE" = control ] && [ -n "${JOIN_URL:-}" ] && ! reaches_hub; then
        problem "it cannot reach the hub at $JOIN_URL; open that in the firewalls"
    fi
}
