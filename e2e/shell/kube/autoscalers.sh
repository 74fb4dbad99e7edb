# shellcheck shell=bash
# Real Karpenter makes Nodes that kwok simulates. Afterwards the session itself answers ProvisioningRequests.
# shellcheck source=/dev/null
. "${0%/*}/common.sh"
ordered=muster.sh/ordered-by

need karpenter
on 1 kubectl create -f "$(readlink bin/karpenter)-crds"
on 1 kubectl wait --for condition=Established crd --all
on 1 kubectl create -f - <<'END'
apiVersion: karpenter.kwok.sh/v1alpha1
kind: KWOKNodeClass
metadata: {name: default}
---
apiVersion: karpenter.sh/v1
kind: NodePool
metadata: {name: gpus}
spec:
  limits: {nvidia.com/gpu: 32}
  disruption: {consolidateAfter: 0s, budgets: [{nodes: 100%}]}
  template:
    spec:
      nodeClassRef: {group: karpenter.kwok.sh, kind: KWOKNodeClass, name: default}
      taints: [{key: nvidia.com/gpu, effect: NoSchedule}]
      requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [p5.48xlarge]}]
END
cat >one-zone.json <<'END'
[{"name": "p5.48xlarge", "architecture": "amd64", "operatingSystems": ["linux"],
  "resources": {"cpu": "192", "memory": "2Ti", "pods": "110", "ephemeral-storage": "1Ti", "nvidia.com/gpu": "8"},
  "offerings": [{"Price": 1, "Available": true, "Requirements": [
    {"key": "karpenter.sh/capacity-type", "operator": "In", "values": ["on-demand"]},
    {"key": "topology.kubernetes.io/zone", "operator": "In", "values": ["a"]}]}]}]
END
# Karpenter chooses each Node's zone by itself.
jq '.[0].offerings |= [.[0] | .Requirements[1].values = (["a"], ["b"], ["c"])]' one-zone.json >types.json
start_kwok
KUBECONFIG=$CLUSTER_1/kubeconfig karpenter --disable-leader-election --instance-types-file-path types.json >karpenter.log 2>&1 &
muster up --controllers 1 --listen 10.77.1.1 --state hub >hub.log 2>&1 &
export KUBECONFIG=$PWD/hub/kubeconfig
eventually kubectl get clusters
join_inside
eventually prints autoscaler kubectl get cluster inside -o yaml

echo '== A gang gets its Nodes, which go when they are idle'
muster burst discover inside --price-cap 100 | kubectl apply -f -
pool=inside-gpus-p5-48xlarge
kubectl patch burstpool $pool --type merge -p 'spec: {idleTTL: 5s}'
refuses 'can ever take' muster run --region inside --gpus H100:8 --nodes 5 --plan -- true
on 1 kubectl cordon kube-a-node
muster run --name gang --region inside --image "$BUSYBOX" --gpus H100:8 --nodes 3 --detach -- true
prints "pool $pool can add them" muster why gang
eventually has 3 pods job-name=gang
has 3 nodes $ordered
prints '^(a a a|b b b|c c c)$' on 1 kubectl get nodes --selector $ordered -o 'jsonpath={.items[*].metadata.labels.topology\.kubernetes\.io/zone}'
has 0 pods $ordered
muster burst why $pool
completes gang
eventually has 0 nodes karpenter.sh/nodepool

echo '== Half of the Nodes come, and the job goes elsewhere'
on 1 kubectl patch nodepool gpus --type merge -p 'spec: {limits: {nvidia.com/gpu: 8}}'
kubectl patch burstpool $pool --type merge -p 'spec: {joinTimeout: 20s}'
muster cluster cordon gcp-usc1-spot
muster run --name half --image "$BUSYBOX" --gpus H100:8 --nodes 2 --detach -- true
kubectl annotate namespace default muster.sh/wait-cost-per-hour=1000
eventually prints 'not delivered within 20s.*1 of 2 Nodes came' kubectl get burstpool $pool -o json
muster cluster uncordon gcp-usc1-spot
muster wait half
eventually has 0 pods $ordered
eventually has 0 nodes karpenter.sh/nodepool
refuses 'delete the pool first' muster cluster remove inside --yes
kubectl delete burstpool $pool

echo '== A ProvisioningRequest fails, and the next gets unfit Nodes and one whose GPUs are late'
on 1 kubectl create -f - <<'END'
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: provisioningrequests.autoscaling.x-k8s.io}
spec:
  group: autoscaling.x-k8s.io
  scope: Namespaced
  names: {kind: ProvisioningRequest, plural: provisioningrequests}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
END
add_node broken atomic 8
eventually muster node quarantine broken
pool_and_gang atomic 2
system() { on 1 kubectl -n muster-system "$@"; }
eventually prints 'count: 2.*best-effort-atomic' system get provisioningrequests -o yaml
prints 'NotIn.*broken' system get podtemplates -o yaml
system patch "$(system get provisioningrequests -o name)" --type merge \
    -p 'status: {conditions: [{type: Failed, status: "True", message: out of stock}]}'
eventually prints 'refused.*out of stock' kubectl get burstpool atomic -o json
eventually prints 'Applying' kubectl get burstpool atomic -o wide
add_node whole atomic 8
add_node small atomic 4
add_node thin atomic 8 32
add_node late atomic 0
on 1 kubectl taint node late starting=true:NoSchedule
on 1 kubectl wait --for condition=Ready node/late
# The order outlives its agent.
muster chaos kill inside --for 1s
system wait --for 'jsonpath={.status.containerStatuses[0].restartCount}=1' pod/muster-agent-0
has 2 pods $ordered
on 1 kubectl patch node late --subresource status -p 'status: {capacity: {nvidia.com/gpu: 8}, allocatable: {nvidia.com/gpu: 8}}'
has 0 pods job-name=atomic
on 1 kubectl taint node late starting-
completes atomic
prints '^node/late.node/whole$' on 1 kubectl get nodes --selector muster.sh/node-group -o name
kubectl delete burstpool atomic
has 0 nodes $ordered
eventually prints 'No resources' system get provisioningrequests,podtemplates
# No autoscaler removes the released Nodes, and the next job would run on them without an order.
on 1 kubectl delete nodes whole small thin late broken
eventually prints 'No resources' kubectl get nodes --selector muster.sh/cluster=inside,nvidia.com/gpu.product=NVIDIA-L4

echo "== GKE's queued class gets its parameters, and the end of its Node is a notice"
pool_and_gang queued 1 '{provisioningClass: queued-provisioning.gke.io, parameters: {maxRunDurationSeconds: "3600"}}'
eventually prints 'maxRunDurationSeconds: "3600".*queued-provisioning' system get provisioningrequests -o yaml
add_node brief queued 0
on 1 kubectl taint node brief cloud.google.com/gke-queued=true:NoSchedule
on 1 kubectl wait --for condition=Ready node/brief
on 1 kubectl patch node brief --subresource status -p 'status: {capacity: {nvidia.com/gpu: 8}, allocatable: {nvidia.com/gpu: 8}}'
completes queued
prints 'lifetime-seconds: "3600"' on 1 kubectl get node brief -o yaml
on 1 kubectl annotate node brief --overwrite muster.sh/lifetime-seconds=900
# A change of the pool makes the hub send its orders at once.
kubectl label burstpool queued changed=yes
eventually prints 'muster.sh/spot-notice.*terminate-' on 1 kubectl get node brief -o yaml
kubectl delete burstpool queued

muster cluster remove inside --yes
on 1 kubectl delete node brief
on 1 kubectl uncordon kube-a-node
system delete statefulset,pvc,secret,service --all
system delete pv state-muster-agent-0
