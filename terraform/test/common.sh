#!/bin/bash
# The tests `boot` and `servers` share this set-up: a network with a hub and a download site, and the steps that use its machines.

TESTS=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# The machines write about 8 GB.
mount -t tmpfs tmpfs "$WORK"
cd "$WORK" || exit
export PATH=$PATH:$TOOLS/kube/bin KUBECONFIG=$WORK/up/kubeconfig
export IMAGE=docker.io/local/job:1
export GPU=NVIDIA-A100-SXM4-40GB
export CONTAINERD=/run/muster-containerd/containerd.sock

wait_for() {
    echo "$SECONDS s: waiting for: $*"
    for _ in $(seq 300); do
        ! "$@" >/dev/null 2>&1 || return 0
        sleep 2
    done
    return 1
}

prints() { # PATTERN COMMAND...
    "${@:2}" | grep -E "$1"
}

on() { # NUMBER COMMAND...
    nsenter --all --root --target "$(pgrep -P "$(cat cloud/*/*/"$1"/pid)")" env -u KUBECONFIG PATH=/opt/muster-cluster/bin:/usr/local/bin:/usr/bin:/usr/sbin "${@:2}"
}

cluster() {
    on 10 kubectl --kubeconfig /etc/kubernetes/admin.conf "$@"
}

job() { # NAME PODS GPU SCRIPT
    muster apply -f - <<END
apiVersion: batch/v1
kind: Job
metadata: {name: $1}
spec:
  completionMode: Indexed
  completions: $2
  parallelism: $2
  template:
    spec:
      restartPolicy: Never
      nodeSelector: {nvidia.com/gpu.product: $3}
      containers:
      - {name: main, image: "$IMAGE", command: [sh, -c, '$4'], resources: {limits: {nvidia.com/gpu: 8}}}
END
    wait_for muster wait "job/$1" --timeout 2s
}

start_hub() {
    downloads/muster up --listen 192.0.2.1 --members members.yaml --state up >>up.log 2>&1 &
    export hub=$!
    wait_for muster get clusters small
}

start_cloud() {
    "$TESTS/image" "$WORK/image"
    programs=downloads/$KUBERNETES/bin/linux/$(dpkg --print-architecture)
    mkdir -p "$programs"
    for program in kubeadm kubelet kubectl; do
        cp "$TOOLS/kube/bin/$program" "$programs"
        sha256sum <"$programs/$program" | cut -d' ' -f1 >"$programs/$program.sha256"
    done
    strip -o downloads/muster "$BUILD/muster"

    ip link add cloud up type bridge
    ip address add 192.0.2.1/24 dev cloud
    ip address add 192.0.2.2/24 dev cloud
    iptables -t nat -A PREROUTING -d 192.0.2.2 -j DNAT --to-destination 192.0.2.1
    env --chdir downloads python3 "$TESTS/downloads.py" >downloads.log 2>&1 &
    echo 'members: [{name: small, location: {provider: onprem, region: berlin}, priceClass: onPrem, nodes: [{count: 1, cpu: "1", memory: 1Gi}]}]' >members.yaml
    start_hub
    muster apply -f "$TESTS/prices.yaml"
}
