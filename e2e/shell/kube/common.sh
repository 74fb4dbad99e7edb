# shellcheck shell=bash
# The start of each session. CLUSTER_1 and CLUSTER_2 are the clusters' folders, and kubectl talks to the hub.
# shellcheck source=/dev/null
. "$CHECKOUT/e2e/shell/prelude.sh"
# These sessions expect a command substitution to go on after a failed command.
shopt -u inherit_errexit
trap '[ $? = 0 ] || describe || true; jobs -p | xargs -r kill 2>/dev/null || true; wait' EXIT
# Sessions change routes, so they must run in the network that was made for the clusters.
test -n "$(ip address show to 10.77.1.1)"

mkdir -p bin
chmod 711 .
ln -sf "$MUSTER_EXE" bin/muster
need kubectl-1.34 kubectl
export PATH=$PWD/bin:$PATH KUBECONFIG=$PWD/kubeconfig KUBECACHEDIR=$PWD/cache HELM_CACHE_HOME=$PWD/cache
export IMAGE=docker.io/local/muster:1 BUSYBOX=docker.io/local/busybox:1

describe() {
    test -e "$KUBECONFIG" || return 0
    kubectl get clusters,burstpools,pods -A --request-timeout 5s
    kubectl get events -A --request-timeout 5s | tail -20
    on 1 kubectl get nodes,pods -A
    on 1 kubectl -n muster-system logs --selector app --prefix --tail 5
}

# on NUMBER COMMAND...: runs it as that cluster's administrator.
on() {
    local folder=CLUSTER_$1
    KUBECONFIG=${!folder}/kubeconfig "${@:2}"
}

# The stand-ins for volumes and load balancers know only one Node.
for number in 1 ${CLUSTER_2:+2}; do
    on "$number" kubectl cordon --selector 'kubernetes.io/hostname in (kube-a-spare, kube-b-spare)'
done

# pid NUMBER PART
pid() {
    local folder=CLUSTER_$1
    grep -oP "\"$2\": *\\K[0-9]+" "${!folder}/pids.json"
}

# volume NUMBER CLAIM: the clusters have no provisioner.
volume() {
    mkdir -m 777 "$2-$1"
    on "$1" kubectl apply -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: $2}
spec:
  capacity: {storage: 200Gi}
  accessModes: [ReadWriteOnce]
  claimRef: {namespace: muster-system, name: $2}
  hostPath: {path: $PWD/$2-$1}
END
}

# Makes the first cluster the member `inside`, by the manifests.
join_inside() {
    volume 1 state-muster-agent-0
    muster cluster join inside --kubernetes $IMAGE | on 1 kubectl apply -f - >/dev/null
    until_ready inside
}

start_kwok() {
    need kwok
    kwok --kubeconfig "$CLUSTER_1/kubeconfig" --manage-all-nodes=false --cidr 10.89.0.0/24 --node-lease-duration-seconds 40 \
        --manage-nodes-with-annotation-selector kwok.x-k8s.io/node=fake >kwok.log 2>&1 &
}

# add_node NAME POOL GPUS [CPUS]: a Node with simulated L4s, as an autoscaler would add it.
add_node() {
    local has="{cpu: '${4-64}', memory: 256Gi, pods: '110', nvidia.com/gpu: '$3'}"
    on 1 kubectl create -f - <<END
apiVersion: v1
kind: Node
metadata:
  name: $1
  labels: {pool: $2, kubernetes.io/hostname: $1, topology.kubernetes.io/zone: a, nvidia.com/gpu.product: NVIDIA-L4}
  annotations: {kwok.x-k8s.io/node: fake}
status: {capacity: $has, allocatable: $has}
END
}

# pool_and_gang NAME NODES [VARIABLES]: a pool of such Nodes, and a job that needs all of them.
pool_and_gang() {
    kubectl create -f - <<END
apiVersion: muster.sh/v1alpha1
kind: BurstPool
metadata: {name: $1}
spec:
  module: autoscaler
  ${3:+variables: $3}
  cluster: inside
  location: {provider: onprem, region: inside}
  labels: {pool: $1}
  nodes: [{count: 1, cpu: "64", memory: 256Gi, gpu: {model: NVIDIA-L4, count: 8}}]
  max: $2
  priceCap: "100"
END
    muster run --name "$1" --region inside --image $BUSYBOX --gpus L4:8 --nodes "$2" --detach -- true
}

# has COUNT KIND SELECTOR: counts objects of the first cluster.
has() {
    test "$(on 1 kubectl get "$2" -A --selector "$3" -o name | wc -l)" = "$1"
}

# completes JOB: `muster wait` would fail, because kwok's Pods have no outputs to store.
completes() {
    kubectl wait --for 'jsonpath={.status.succeeded}' "job/$1" --timeout 2m
}
