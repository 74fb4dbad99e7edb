# shellcheck shell=bash source=/dev/null disable=SC2016,SC2034
# The real launchers, and the fast network, on the three hosts of `terraform/test/servers`. That script reads this one in a
# subshell, and gives it its functions and variables.
. "$CHECKOUT/e2e/shell/prelude.sh"
. "$CHECKOUT/e2e/shell/launchers/steps.sh"
TOOLS=$LAUNCHER_TOOLS
# No Node has the memory for two such pods, so each gang spans hosts.
MEMORY=$(awk '/^MemTotal/ {print int($2 * 0.55 / 1024) "Mi"}' /proc/meminfo)
PLACE=(--image "$IMAGE" --cpus 0.1 --memory "$MEMORY" --volume "tools:$TOOLS")

# change_entry [FIELD]
change_entry() {
    cat >entry.yaml <<END
name: lab
backend: kubernetes
labels: {room: cellar}
volumes: {tools: {hostPath: {path: "$TOOLS"}, readOnly: true, namespaces: [default]}}
${1-}
END
    join gpu1 --members-entry entry.yaml
    eventually prints tools muster volume list
}

doctor() {
    eval "$(documented docs/operate/gang-network.md 'muster doctor') --image $IMAGE"
}

offer_network_devices() {
    cluster apply -f - <<END
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: network-devices, namespace: kube-system}
spec:
  selector: {matchLabels: {name: network-devices}}
  template:
    metadata: {labels: {name: network-devices}}
    spec:
      containers:
      - name: plugin
        image: $IMAGE
        command: [kube, device-plugin, --resource=rdma/ib, --failed=/none]
        volumeMounts: [{name: plugins, mountPath: /var/lib/kubelet/device-plugins}]
      volumes: [{name: plugins, hostPath: {path: /var/lib/kubelet/device-plugins}}]
END
    eventually prints '8 8 8' kubectl get nodes -l muster.sh/cluster=lab -o 'jsonpath={.items[*].status.allocatable.rdma/ib}'
}

each_launcher_spans_two_hosts() {
    # Each host has its own range of pod addresses.
    [ "$(launch 'cat $MUSTER_HOSTFILE' | grep -o '100\.96\.[0-9]*' | sort -u | wc -l)" = 2 ]
    the_remote_shell_reaches_the_jobs_pods_and_nothing_else
    a_failed_command_gives_its_exit_code
    a_late_worker_is_awaited 60
    each_mpi_starts_one_world ' in pod 1'
    a_stop_lets_all_ranks_save openmpi5
    deepspeed_starts_one_world
    each_pod_finds_its_peers
    ray_starts_one_cluster
}

unused_devices_are_reported() {
    prints 'Pod 1 +ok +100\.96\..* on eth0.*Gbit/s.*gangs use TCP' doctor
    offer_network_devices
    refuses 'needs `gangNetwork: \{resources: \{rdma/ib: 1\}' doctor
    prints 'leave rdma/ib unused' muster run --plan --nodes 2 --gpus 8 --cpus 0.1 -- true
    prints 'gangNetwork: \{resources: \{rdma/ib: 1\}' on 10 journalctl -u muster-agent
}

gangs_get_the_devices() {
    change_entry 'gangNetwork: {resources: {rdma/ib: 1}, lockedMemory: true, env: {NCCL_IB_HCA: mlx5}}'
    doctor | tee doctor.log
    prints 'Pod 1 +ok .* on eth0.*uverbs.*every pod has RDMA devices' cat doctor.log
    prints 'mlx5 /dev/infiniband/uverbs' launch 'echo $NCCL_IB_HCA /dev/infiniband/*'
    prints 'none /dev/infiniband/\*' muster run "${PLACE[@]}" --gpus 8 -- sh -c 'echo ${NCCL_IB_HCA-none} /dev/infiniband/*'
}

# The hosts all have a Docker bridge with the same address, which MPI must not use.
only_whole_nodes_get_the_hosts_network() {
    local flags mpi number
    change_entry 'gangNetwork: {resources: {rdma/ib: 1}, hostNetwork: true, env: {GLOO_SOCKET_IFNAME: eth1, UCX_NET_DEVICES: eth1}}'
    prints '100\.96\..*100\.96\.' launch 'cat $MUSTER_HOSTFILE'
    refuses 'both have the host name "ubuntu"' muster run "${PLACE[@]}" --nodes 2 --gpus 8 --launcher -- true
    for number in "${MACHINES[@]}"; do
        nsenter --uts --target "$(init_of "$number")" hostname "host-$number"
    done
    for mpi in openmpi4 openmpi5 mpich impi; do
        # Sixteen ranks would spin for minutes on a few cores.
        flags='--map-by ppr:1:node'
        [[ $mpi = openmpi* ]] || flags='-ppn 1'
        prints '10\.77\.0\..*10\.77\.0\..*rank 1 of 2: sum 3 in pod 1' with_program mpi_sum "launchers-environments/$mpi" \
            muster run --nodes 2 --gpus 8 --launcher --workdir . -- sh -c "cat \$MUSTER_HOSTFILE; mpirun -n 2 $flags python train.py"
    done
    prints 'rank 1 of 2' with_program mpi_sum launchers-environments/openmpi4 muster run --nodes 2 --gpus 8 --launcher --workdir . -- \
        mpirun --map-by ppr:1:node --mca btl_tcp_if_exclude lo,host0,docker0,muster0,muster-vxlan python train.py
    prints 'rank 1 of 2: sum 3' with_program torch_sum training-environment muster run --nodes 2 --gpus 8 --workdir . -- python train.py
}

change_entry
for step in ${STEPS:-each_launcher_spans_two_hosts unused_devices_are_reported gangs_get_the_devices only_whole_nodes_get_the_hosts_network}; do
    echo "== $step, after $SECONDS s"
    "$step"
done
change_entry
