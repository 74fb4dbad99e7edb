# shellcheck shell=bash
# The first cluster belongs to team vision. The second is its other worker, and then the cluster of team speech.
# shellcheck source=/dev/null
. "${0%/*}/common.sh"
# shellcheck source=/dev/null
. "${0%/*}/kueue.sh"
page=docs/operate/own-clusters.md
origin=kueue.x-k8s.io/multikueue-origin

own() { on 1 kubectl -n vision "$@"; }
hub() { kubectl -n vision "$@"; }
describe() {
    hub get workloads,jobs -o wide --request-timeout 5s
    own get jobs,workloads -o wide
    own get events | tail -20
    grep -h '"error"' kueue-*/log | tail -8 | cut -c1-900
    tail -20 hub.log
}

# job NAME GPUS [CLASS]: prints a Job that adds a line to runs/NAME, and ends when go/NAME exists. That file is its last command.
job() {
    jq -n --arg name "$1" --arg gpus "$2" --arg class "${3-}" \
        --arg script "echo started | tee -a $PWD/runs/$1; until [ -e $PWD/go/$1 ]; do sleep 0.2; done; . $PWD/go/$1" '{
        apiVersion: "batch/v1", kind: "Job",
        metadata: {name: $name, labels: {"kueue.x-k8s.io/queue-name": "muster", "kueue.x-k8s.io/priority-class": $class} | map_values(select(. != ""))},
        spec: {backoffLimit: 0, template: {spec: {restartPolicy: "Never", terminationGracePeriodSeconds: 2, containers: [
            {name: "main", image: "busybox", command: ["sh", "-c", $script], resources: {limits: {"nvidia.com/gpu": $gpus}}}]}}}}'
}

# ran COUNT NAME: so many pods of this name have started.
ran() { prints "^$1\$" grep -c started "runs/$2"; }

# is_shown_running NAME: waits until vision's cluster shows the Job's pod.
# Kueue 0.17.0 drops a status that arrives before it has resumed its own Job. A change of the Workload makes it look again.
is_shown_running() {
    local uid
    own wait --timeout 2m --for 'jsonpath={.spec.suspend}=false' "job/$1"
    uid=$(own get "job/$1" -o 'jsonpath={.metadata.uid}')
    own annotate workloads --selector "kueue.x-k8s.io/job-uid=$uid" --overwrite looked-at="$(date +%s)"
    own wait --timeout 2m --for 'jsonpath={.status.active}=1' "job/$1"
}

# start NAME GPUS [CLASS]: submits a Job in vision's cluster, and waits until that shows it running.
start() {
    job "$@" | own create -f -
    is_shown_running "$1"
    eventually ran 1 "$1"
}

# finish NAME
finish() {
    touch "go/$1"
    own wait --timeout 3m --for condition=Complete "job/$1"
}

mkdir runs go
chmod 777 runs
muster up --controllers 1 --listen 10.77.1.1 --state hub >hub.log 2>&1 &
export KUBECONFIG=$PWD/hub/kubeconfig
eventually kubectl get clusterrole muster:manager
for team in vision speech; do
    muster team add $team >/dev/null 2>&1
done
muster queue create vision --gpus 8 --default -n vision >/dev/null
refuses 'namespace speech has no queue' muster team connect speech
muster queue create speech --gpus 2 --default -n speech >/dev/null
refuses 'muster team add nobody' muster team connect nobody
for number in 1 2; do
    install_kueue $number
done

echo '== The manual connects a cluster, and its Job runs on the fleet'
eval "$(documented $page 'muster team connect vision')"
start_kueue 1 muster.yaml
kueue=$!
start_kueue 2 muster.yaml
on 1 kubectl create namespace vision
on 1 eval "$(documented $page 'kubectl apply -f muster.yaml')"
on 1 eval "$(documented $page 'kind: Job')"
eventually prints 'Origin: +sent by multikueue:vision' muster why -n vision train
on 1 eval "$(documented $page 'condition=Complete')"
eventually prints 'which has deleted it' muster why -n vision train
prints 'training on GPUs' eval "$(documented $page 'muster logs')"

echo '== A failure comes back, also with a TTL of zero, and the name can be used again'
own delete job/train
echo 'exit 3' >go/train
job train 1 | own create -f -
own wait --timeout 2m --for condition=Failed job/train
ran 1 train
touch go/brief
job brief 1 | jq '.spec.ttlSecondsAfterFinished = 0' | own create -f -
eventually refuses NotFound own get job/brief
ran 1 brief

# shellcheck source=/dev/null
. "${0%/*}/manager_kinds.sh"

echo '== A job is counted once, and one that must wait is not admitted'
start first 8
job second 8 | own create -f -
eventually prints 'is not admitted.*ClusterQueue vision has 0 free' muster why -n vision second
prints '^1 0$' kubectl get clusterqueue/vision -o 'jsonpath={.status.admittedWorkloads} {.status.pendingWorkloads}'
prints '^2$' grep -c -e first -e second < <(hub get workloads -o name)
refuses NotFound hub get job/second
refuses 'delete it in that cluster' muster cancel -n vision first

echo '== A deletion and a suspension reach the hub'
own delete job/first
is_shown_running second
eventually ran 1 second
refuses NotFound hub get job/first
workload=$(own get workloads -o name | grep second)
own patch "$workload" --type merge -p '{"spec": {"active": false}}'
eventually refuses NotFound hub get job/second
own patch "$workload" --type merge -p '{"spec": {"active": true}}'
eventually ran 2 second
finish second

echo "== A preemption at the hub is the hub's own matter"
for class in low:1 high:2; do
    for side in own hub; do
        $side create -f - <<<"{\"apiVersion\": \"kueue.x-k8s.io/v1beta2\", \"kind\": \"WorkloadPriorityClass\", \"metadata\": {\"name\": \"${class%:*}\"}, \"value\": ${class#*:}}"
    done
done
preempts='{"spec": {"preemption": {"withinClusterQueue": "LowerPriority"}}}'
kubectl patch clusterqueue/vision --type merge -p "$preempts"
kubectl annotate namespace/vision muster.sh/hand-back-after=3s
start patient 8 low
uid=$(hub get job/patient -o 'jsonpath={.metadata.uid}')
job urgent 8 high | hub create -f -
eventually ran 1 urgent
eventually prints '^0?$' own get job/patient -o 'jsonpath={.status.active}'

echo '== A job that its Workload does not describe waits too long, and is handed back'
job picky 0 | jq '.metadata.annotations["muster.sh/placement"] = "missing"' | own create -f -
eventually prints 'evicted on worker' own get events
own delete job/picky
prints "^$uid false$" hub get job/patient -o 'jsonpath={.metadata.uid} {.spec.suspend}'
touch go/urgent
eventually ran 2 patient
own wait --timeout 2m --for 'jsonpath={.status.active}=1' job/patient
kubectl annotate namespace/vision muster.sh/hand-back-after-

echo '== A preemption in the own cluster stops the job at the hub'
on 1 kubectl get clusterqueue/muster -o json |
    jq '(.spec.resourceGroups[0].flavors[0].resources[] | select(.name == "nvidia.com/gpu")).nominalQuota = "8"' | on 1 kubectl replace -f -
on 1 kubectl patch clusterqueue/muster --type merge -p "$preempts"
start boss 8 high
refuses NotFound hub get job/patient
own label job/boss --overwrite kueue.x-k8s.io/priority-class=low
eventually prints 'priority 1' muster why -n vision boss
finish boss
eventually ran 3 patient
finish patient

echo "== A job that the hub refuses, or whose name is taken there, is not admitted"
kubectl label namespace/vision pod-security.kubernetes.io/enforce=restricted
job refused 1 | own create -f -
eventually prints 'has refused its job.*PodSecurity' muster why -n vision refused
kubectl label namespace/vision pod-security.kubernetes.io/enforce-
job twin 1 | hub create -f -
job twin 1 | own create -f -
eventually prints 'exists at the hub' hub get workloads -o yaml
own delete job/twin job/refused
eventually prints 'No resources' hub get workloads --selector $origin
touch go/twin
hub wait --timeout 1m --for condition=Complete job/twin

echo '== A job is admitted if a pool would rent machines for it'
job rare 1 | jq '.spec.template.spec.nodeSelector.pool = "rare"' | own create -f -
eventually prints 'is not admitted.*pool' muster why -n vision rare
kubectl create -f - <<'END'
apiVersion: muster.sh/v1alpha1
kind: BurstPool
metadata: {name: rare}
spec:
  module: process-cluster
  location: {provider: aws, region: us-east-1}
  priceClass: onDemand
  nodes: [{count: 1, cpu: "8", memory: 32Gi, gpu: {model: NVIDIA-A100-SXM4-80GB, count: 1}}]
  labels: {pool: rare}
  max: 1
  priceCap: "100"
END
finish rare
ran 1 rare
kubectl delete burstpool/rare

echo '== A restart of the manager, and a job that comes before it has connected'
start lasting 1
replica=$(pgrep -f "controller.*$PWD/hub")
kill -KILL $kueue
kill -STOP "$replica"
start_kueue 1 muster.yaml
# Kueue sets this field itself, but not before it has read its queues.
job early 1 | jq '.spec.managedBy = "kueue.x-k8s.io/multikueue"' | own create -f -
eventually prints 'job-early-..... +muster +muster' own get workloads
kill -CONT "$replica"
finish lasting
on 1 eval "$(documented $page 'kubectl annotate workloads')"
finish early
ran 1 lasting
ran 1 early

echo '== A hub that is away for a minute'
start steady 1
kill -STOP "$replica"
job late 1 | own create -f -
sleep 60
kill -CONT "$replica"
finish steady
# The Kueue that the tests build needs no help. A newer one may have overlooked the job, as the manual says.
if [[ -n ${KUEUE-} ]]; then
    on 1 eval "$(documented $page 'kubectl annotate workloads')"
fi
finish late
ran 1 steady
ran 1 late

echo '== A second worker gets the jobs that it has room for, and the hub the overflow'
on 2 kubectl create namespace vision
on 2 kubectl create -f - <<'END'
apiVersion: kueue.x-k8s.io/v1beta2
kind: ResourceFlavor
metadata: {name: small}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: ClusterQueue
metadata: {name: small}
spec:
  namespaceSelector: {}
  resourceGroups: [{coveredResources: [pods], flavors: [{name: small, resources: [{name: pods, nominalQuota: 1}]}]}]
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: LocalQueue
metadata: {name: muster, namespace: vision}
spec: {clusterQueue: small}
END
on 1 kubectl -n kueue-system create secret generic other --from-literal "kubeconfig=$(on 2 kubectl config view --flatten)"
on 1 kubectl get multikueuecluster/muster -o json |
    jq '.metadata = {name: "other"} | .spec.clusterSource.kubeConfig.location = "other"' | on 1 kubectl create -f -
on 1 kubectl wait --timeout 1m --for condition=Active multikueuecluster/other
on 1 kubectl patch multikueueconfig/muster --type merge -p '{"spec": {"clusters": ["muster", "other"]}}'
job near 0 | jq --arg image "$BUSYBOX" '.spec.template.spec.containers[0] = {name: "main", image: $image, command: ["sleep", "1d"]}' | own create -f -
on 2 eventually kubectl -n vision get job/near
job far 0 | jq 'del(.spec.template.spec.containers[0].resources)' | own create -f -
eventually ran 1 far
refuses NotFound hub get job/near
refuses NotFound on 2 kubectl -n vision get job/far

echo "== A second team's manager, with the same origin, sees and collects only its own"
on 2 kubectl create namespace speech
muster team connect speech | on 2 kubectl apply -f -
job talk 1 | on 2 kubectl -n speech create -f -
eventually ran 1 talk
on 2 kubectl -n kueue-system get secret/muster -o 'jsonpath={.data.kubeconfig}' | base64 -d >speech.kubeconfig
speech() { kubectl --kubeconfig speech.kubeconfig "$@"; }
prints '^job.batch/talk.workload.kueue.x-k8s.io/job-talk-.....$' speech get jobs,workloads,pods -A -o name
refuses Forbidden speech -n vision delete job/far
refuses Forbidden speech get secrets -A
finish far
ran 1 far

echo '== A revoked credential ends the connection, and a new one resumes it'
muster user revoke multikueue:speech
on 2 kubectl wait --timeout 2m --for condition=Active=false multikueuecluster/muster
touch go/talk
kubectl -n speech wait --timeout 1m --for condition=Complete job/talk
muster team connect speech | on 2 kubectl apply -f -
on 2 kubectl -n speech wait --timeout 2m --for condition=Complete job/talk
ran 1 talk

echo "== Disconnecting a cluster removes its jobs, and spares those of the team's other cluster"
on 1 kubectl patch multikueueconfig/muster --type merge -p '{"spec": {"clusters": ["muster"]}}'
start last 1
muster team connect vision --cluster lab | on 1 kubectl create --dry-run=client -o json -f - |
    jq -r 'select(.kind == "Secret") | .stringData.kubeconfig' >lab.kubeconfig
hub get workloads --selector $origin -o json |
    jq '.items[] | select(.metadata.name | startswith("job-last")) | {apiVersion, kind, spec, metadata: {name: "of-lab", labels: .metadata.labels}}' |
    hub --kubeconfig lab.kubeconfig create -f -
eval "$(documented $page 'muster user revoke')"
eventually refuses NotFound hub get job/last
hub get workload/of-lab job/urgent
