#!/bin/bash
# The steps that make a host a Node. Each can be repeated after an interruption at any point.

# This file has the digest of the cluster's authority once the host is a Node. Until then, each join begins anew.
SET_UP=$FOLDER/set-up
LOG=$FOLDER/join.log
# The first host's cluster exists already, so a long wait would only delay the error.
export DISCOVERY_TIMEOUT=3m

is_set_up() {
    [ -s "$SET_UP" ]
}

# A join outlives a broken connection, so the next command waits for it.
lock() {
    exec 9<"$FOLDER"
    ! flock -n 9 || return 0
    say "waiting for an earlier join"
    flock -w 1800 9 || fail "an earlier join still runs after 30 minutes; see $LOG"
}

# The script is the first file of a host and the last, so a removal finds all that a failed join has made.
prepare() {
    install -d -m 700 "$FOLDER" "$BIN"
    lock
    install -m 700 "$0" "$SCRIPT.new"
    sync "$SCRIPT.new"
    mv "$SCRIPT.new" "$SCRIPT"
}

# receive SHA256: replaces the executable only by a complete one that works here.
receive() {
    local output
    lock
    install /dev/stdin "$BIN/muster.new"
    [ "$(digest "$BIN/muster.new")" = "$1" ] || fail "the executable arrived incomplete; repeat the command"
    output=$("$BIN/muster.new" agent --help 2>&1) ||
        fail "the executable does not start (${output%%$'\n'*}); name a build for $(getconf GNU_LIBC_VERSION) with --executable"
    sync "$BIN/muster.new"
    mv "$BIN/muster.new" "$BIN/muster"
}

# logged COMMAND: runs it with its output in the log, so that a broken connection cannot stop it. Passes its own lines on.
logged() {
    local pid reason
    lock
    : >"$LOG"
    in_empty_folder "$1" >>"$LOG" 2>&1 &
    pid=$!
    tail -n +1 -s 0.2 -f --pid $pid "$LOG" | { grep --line-buffered '^muster-machine: ' || true; } >&2
    ! wait $pid || return 0
    reason=$(grep -v -e '^To see the stack trace' -e '^$' -e '^muster-machine: step ' "$LOG" | tail -n 2 | sed -E 's/^muster-machine: (error: )?//')
    fail "$(sed -n 's/^muster-machine: step /the step /p' "$LOG" | tail -n 1) failed: ${reason//$'\n'/; }; see $LOG there"
}

in_empty_folder() {
    rm -rf "$FOLDER/work"
    mkdir "$FOLDER/work"
    cd "$FOLDER/work" || return
    "$1"
    rm -r "$FOLDER/work"
}

# A host that was removed while it was down still has the files of its Node, perhaps of an earlier cluster.
is_node() {
    is_set_up || return
    [ "$ROLE" != control ] || return 0
    [ "$(cat "$SET_UP")" = "$AUTHORITY" ] && [[ " $NODES " = *" $NODE "* ]]
}

set_up() {
    # A later release must give a new host the version of the cluster.
    export KUBERNETES=${CLUSTER_VERSION:-$KUBERNETES} LABELS
    LABELS=nvidia.com/gpu.product=$(gpu_models | sort -u)
    step reset_node
    missing_packages >>"$FOLDER/packages"
    step install_programs
    step start_runtime
    if [ "$ROLE" = control ]; then
        NODE_TOKEN=$(kubeadm token generate)
        export NODE_TOKEN
        step start_cluster
    else
        step join_cluster
    fi
    sync -f /etc/kubernetes /var/lib/kubelet "$FOLDER"
    digest /etc/kubernetes/pki/ca.crt >"$SET_UP"
}

# `watch` must not import a half-written archive. Routes and rules stay while it is stopped.
start_network_and_helpers() {
    stop_unit muster-machine
    start_watch
}

has_gpus() {
    local found
    found=$(kubectl get node "$NODE" --request-timeout=20s \
        -o jsonpath='{.status.conditions[?(@.type=="Ready")].status} {.status.allocatable.nvidia\.com/gpu}') || return
    [ "$found" != "True $(gpu_models | wc -l)" ] || return 0
    say "the Node does not offer all GPUs yet; it needs the image $DEVICE_PLUGIN"
    return 1
}

wait_for_gpus() {
    retry has_gpus
}

# The check of the ports cannot try UDP on hosts that are Nodes already.
reach_first_host() {
    retry or_say "the pod network does not reach the first host; open udp/4789 between the hosts" reaches 100.97.0.1 tcp 6443
}

# A host that was removed while it was down must not come back as a Node, which no upgrade would reach.
stop_registering() {
    local config=/var/lib/kubelet/config.yaml
    grep -q ^registerNode: $config || echo 'registerNode: false' >>$config
}

join() {
    is_node || set_up
    step start_network_and_helpers
    step wait_for_gpus
    [ "$ROLE" != control ] || return 0
    stop_registering
    step reach_first_host
}

# The agent keeps its token if the hub is in contact with it, and its entry unless the user names one.
restart_agent() {
    if [ -z "$KEEPS_ENTRY" ] || [ ! -e "$ETC/entry.json" ]; then
        write_entry
    fi
    stop_unit muster-agent
    rm -f "$CONTACT_FILE"
    if [ -n "${JOIN_TOKEN:-}" ]; then
        run_agent "--contact-file $CONTACT_FILE"
    else
        systemctl start muster-agent
    fi
    sleep 3
    retry has_joined "$CONTACT_FILE"
}

agent() {
    step restart_agent
}

# Each run has a token of its own, so that none has expired.
invite() {
    local token names
    token=$(kubeadm token create --ttl 2h --kubeconfig "$KUBECONFIG")
    names=$(nodes '{.metadata.name}' | xargs)
    answer NODE_TOKEN "$token"
    answer NODES "$names"
    answer AUTHORITY "$(cat "$SET_UP")"
}

delete_tokens() {
    kubectl -n kube-system delete secrets --field-selector type=bootstrap.kubernetes.io/token --request-timeout=20s >/dev/null
}
