# The kinds of configuration that git.sh creates with no command. Each object comes before those that it needs.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: names}
spec:
  policyName: names
  validationActions: [Deny]
  paramRef: {name: names, namespace: lab, parameterNotFoundAction: Deny}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: names}
spec:
  paramKind: {apiVersion: v1, kind: ConfigMap}
  matchConstraints:
    resourceRules: [{apiGroups: [batch], apiVersions: [v1], operations: [CREATE], resources: [jobs]}]
  validations: [{expression: "object.metadata.name != params.data.banned"}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: names, namespace: lab}
data: {banned: "no"}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: gpus, namespace: lab}
spec: {hard: {requests.nvidia.com/gpu: 4, requests.cpu: 1500m}}
---
apiVersion: v1
kind: LimitRange
metadata: {name: cpus, namespace: lab}
spec: {limits: [{type: Container, max: {cpu: 8}}]}
---
apiVersion: muster.sh/v1alpha1
kind: SchedulingPolicy
metadata: {name: default}
spec: {fairSharing: {}}
---
apiVersion: muster.sh/v1alpha1
kind: IdlePolicy
metadata: {name: all}
spec: {window: 1h}
---
apiVersion: muster.sh/v1alpha1
kind: GameDay
metadata: {name: weekly}
spec:
  faults: [{kind: partition, for: 2s, targets: {members: {names: [planned]}}}]
---
apiVersion: muster.sh/v1alpha1
kind: Notifier
metadata: {name: chat, namespace: lab}
spec: {format: Slack, secretName: chat, events: [Budget]}
---
apiVersion: serving.kserve.io/v1alpha1
kind: ServingRuntime
metadata: {name: onnx, namespace: lab}
spec: {supportedModelFormats: [{name: onnx}], containers: [{name: kserve-container, image: ours}]}
---
apiVersion: serving.kserve.io/v1alpha1
kind: ClusterServingRuntime
metadata: {name: onnx}
spec: {supportedModelFormats: [{name: onnx}], containers: [{name: kserve-container, image: ours}]}
---
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainingRuntime
metadata: {name: pair, namespace: lab}
spec:
  mlPolicy: {numNodes: 2, torch: {}}
  template:
    spec:
      replicatedJobs:
      - {name: node, template: {spec: {template: {spec: {containers: [{name: node, image: ours}]}}}}}
---
apiVersion: trainer.kubeflow.org/v1alpha1
kind: ClusterTrainingRuntime
metadata: {name: pair}
spec:
  mlPolicy: {numNodes: 2, torch: {}}
  template:
    spec:
      replicatedJobs:
      - {name: node, template: {spec: {template: {spec: {containers: [{name: node, image: ours}]}}}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: one, namespace: lab}
spec: {spec: {devices: {requests: [{name: gpus, exactly: {deviceClassName: large}}]}}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: large}
spec: {selectors: [{cel: {expression: "device.driver == 'gpu.nvidia.com'"}}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: closed, namespace: lab}
spec: {podSelector: {}}
---
apiVersion: muster.sh/v1alpha1
kind: Placement
metadata: {name: steady, namespace: lab}
spec: {spot: never}
---
apiVersion: muster.sh/v1alpha1
kind: Budget
metadata: {name: team, namespace: lab}
spec: {monthlyLimit: "5000"}
---
apiVersion: kueue.x-k8s.io/v1beta1
kind: ClusterQueue
metadata: {name: older}
spec: {cohort: shared}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: Cohort
metadata: {name: shared}
spec: {}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: AdmissionCheck
metadata: {name: review}
spec: {controllerName: example.com/review}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: Topology
metadata: {name: racks}
spec: {levels: [{nodeLabel: kubernetes.io/hostname}]}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: WorkloadPriorityClass
metadata: {name: urgent}
value: 100
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: high}
value: 777
---
apiVersion: muster.sh/v1alpha1
kind: BurstPool
metadata: {name: spare}
spec:
  module: process-cluster
  location: {provider: onprem, region: paris}
  priceClass: onPrem
  nodes: [{count: 1, cpu: "8", memory: 8Gi, gpu: {model: NVIDIA-L4, count: 1}}]
  priceCap: "100.00"
---
apiVersion: muster.sh/v1alpha1
kind: Cluster
metadata: {name: planned}
spec: {location: {site: paris}}
---
apiVersion: muster.sh/v1alpha1
kind: PriceBook
metadata: {name: fed}
spec: {feed: {folder: /nowhere}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: ci, namespace: lab}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: ops}
roleRef: {kind: ClusterRole, name: cluster-admin}
subjects: [{kind: User, name: grace}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: fleet}
rules: [{apiGroups: [muster.sh], resources: ["*"], verbs: ["*"]}]
---
apiVersion: v1
kind: Namespace
metadata: {name: lab}
