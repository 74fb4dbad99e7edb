# shellcheck shell=bash
# Part of managers.sh: an operator's Jobs, and each other kind that both Kueue and the hub know.

# operate: an operator that creates a Job for each Experiment, and records its end.
operate() {
    local name uid
    while read -r name uid; do
        if ! own get "job/$name" >/dev/null 2>&1; then
            job "$name" 1 | jq --arg uid "$uid" \
                '.metadata.ownerReferences = [{apiVersion: "example.com/v1", kind: "Experiment", name: .metadata.name, uid: $uid, controller: true}]' |
                own create -f -
        elif [ "$(own get "job/$name" -o 'jsonpath={.status.succeeded}')" = 1 ]; then
            own patch "experiment/$name" --type merge -p '{"status": {"phase": "Done"}}'
        fi
    done < <(own get experiments -o json | jq -r '.items[] | select(.status == null) | "\(.metadata.name) \(.metadata.uid)"')
    prints '^Done Done Done$' own get experiments -o 'jsonpath={.items[*].status.phase}'
}

echo "== An operator's Jobs run on the fleet, and it sees them end"
own create -f - <<'END'
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: experiments.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Experiment, plural: experiments}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
END
own wait --for condition=Established crd/experiments.example.com
for name in one two three; do
    touch go/$name
    own create -f - <<<"{\"apiVersion\": \"example.com/v1\", \"kind\": \"Experiment\", \"metadata\": {\"name\": \"$name\"}}"
done
eventually operate
for name in one two three; do
    ran 1 $name
done

echo '== The other kinds'
need ray
pod() { job "$1" 1 | jq -c --arg name "${2-main}" '.spec.template | .spec.containers[0].name = $name'; }
queued='labels: {kueue.x-k8s.io/queue-name: muster}'
touch go/{set,torch,tune,bare}
cat >runtime.yaml <<END
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainingRuntime
metadata: {name: plain}
spec:
  mlPolicy: {numNodes: 1}
  template:
    spec:
      replicatedJobs:
      - name: node
        template:
          metadata: {labels: {trainer.kubeflow.org/trainjob-ancestor-step: trainer}}
          spec: {template: $(pod tune node)}
END
own create -f runtime.yaml
hub create -f runtime.yaml
own create -f - <<END
apiVersion: jobset.x-k8s.io/v1alpha2
kind: JobSet
metadata: {name: set, $queued}
spec:
  replicatedJobs:
  - {name: leader, template: {spec: {template: $(pod set)}}}
  - {name: workers, template: {spec: {parallelism: 2, completions: 2, template: $(pod set)}}}
---
apiVersion: kubeflow.org/v1
kind: PyTorchJob
metadata: {name: torch, $queued}
spec:
  pytorchReplicaSpecs:
    Master: {replicas: 1, template: $(pod torch pytorch)}
    Worker: {replicas: 1, template: $(pod torch pytorch)}
---
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata: {name: tune, $queued}
spec: {runtimeRef: {kind: TrainingRuntime, name: plain}}
---
apiVersion: v1
kind: Pod
metadata: {name: bare, $queued}
spec: $(pod bare | jq -c .spec)
---
apiVersion: ray.io/v1
kind: RayJob
metadata: {name: rays, $queued}
spec:
  entrypoint: echo started >>$PWD/runs/rays
  shutdownAfterJobFinishes: true
  rayClusterSpec:
    headGroupSpec:
      rayStartParams: {num-cpus: '1', disable-usage-stats: 'true'}
      template: {spec: {terminationGracePeriodSeconds: 2, containers: [{name: head, image: ray}]}}
END
own wait --timeout 3m --for condition=Completed jobset/set
own wait --timeout 3m --for condition=Succeeded pytorchjob/torch
own wait --timeout 3m --for condition=Complete trainjob/tune
own wait --timeout 3m --for 'jsonpath={.status.phase}=Succeeded' pod/bare
own wait --timeout 3m --for 'jsonpath={.status.jobStatus}=SUCCEEDED' rayjob/rays
ran 3 set
ran 2 torch
ran 1 tune
ran 1 bare
ran 1 rays

own create -f - <<END
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata: {name: serve, $queued}
spec:
  replicas: 2
  leaderWorkerTemplate: {size: 2, workerTemplate: $(pod serve | jq -c 'del(.spec.restartPolicy)')}
  # The webhook that would fill this in does not run here.
  rolloutStrategy: {type: RollingUpdate}
END
eventually ran 4 serve
eventually prints '^True True$' own get workloads -o 'jsonpath={.items[?(@.metadata.ownerReferences[0].name=="serve")].status.conditions[?(@.type=="Admitted")].status}'
own delete leaderworkerset/serve
eventually refuses NotFound hub get leaderworkerset/serve

own create -f - <<END
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, $queued}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template: $(pod web | jq -c 'del(.spec.restartPolicy) | .metadata.labels.app = "web"')
END
eventually ran 2 web
eventually prints '^Running Running$' own get pods --selector app=web -o 'jsonpath={.items[*].status.phase}'
own delete deployment/web
eventually prints 'No resources' hub get workloads --selector kueue.x-k8s.io/multikueue-origin

echo '== A group of Pods is left to other workers'
pod group | jq '. + {apiVersion: "v1", kind: "Pod", metadata: {name: "group", annotations: {"kueue.x-k8s.io/pod-group-total-count": "1"},
    labels: {"kueue.x-k8s.io/queue-name": "muster", "kueue.x-k8s.io/pod-group-name": "pods"}}}' | own create -f -
eventually prints 'use a JobSet' muster why -n vision workload/pods
own delete workload/pods --wait=false
own delete pod/group --ignore-not-found --wait=false
eventually prints 'No resources' hub get workloads --selector kueue.x-k8s.io/multikueue-origin
