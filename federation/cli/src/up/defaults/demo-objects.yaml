# The objects of `muster up --demo` beside its teams and jobs.
apiVersion: kueue.x-k8s.io/v1beta2
kind: ResourceFlavor
metadata: {name: default-flavor}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: Cohort
metadata: {name: research}
spec: {parentName: company}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: Cohort
metadata: {name: product}
spec: {parentName: company}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: WorkloadPriorityClass
metadata: {name: urgent}
value: 1000
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: WorkloadPriorityClass
metadata: {name: background}
value: -100
---
apiVersion: muster.sh/v1alpha1
kind: Dataset
metadata: {name: scans, namespace: vision}
spec: {version: "3", size: 500Gi, replicas: [{provider: onprem, region: berlin}], allowedRegions: [onprem/berlin]}
---
apiVersion: muster.sh/v1alpha1
kind: Dataset
metadata: {name: web-text, namespace: language}
spec: {version: "12", size: 2Ti, replicas: [{provider: aws, region: us-east-1}]}
---
apiVersion: muster.sh/v1alpha1
kind: IdlePolicy
metadata: {name: report}
spec: {window: 30s, startupGrace: 0s}
---
# The warning comes after 10 s, and its countdown stays visible for hours.
apiVersion: muster.sh/v1alpha1
kind: IdlePolicy
metadata: {name: speech}
spec: {namespaces: [speech], window: 4h, warning: 3h59m50s, startupGrace: 0s, action: Suspend}
---
apiVersion: muster.sh/v1alpha1
kind: IdlePolicy
metadata: {name: sandbox}
spec: {namespaces: [sandbox], window: 20s, warning: 10s, startupGrace: 0s, action: Suspend}
---
apiVersion: muster.sh/v1alpha1
kind: GameDay
metadata: {name: spot-outage}
spec:
  faults: [{kind: drain, for: 60s, targets: {members: {names: [sim-gcp-spot]}}}]
  probes: [noLostJob, noDoubleRun]
  limits: {members: 1, gpus: 32, duration: 5m}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: detector, namespace: vision}
spec:
  selector: {matchLabels: {app: detector}}
  template:
    metadata:
      labels: {app: detector, project: detection, muster.sh/simulated: "true"}
      annotations: {muster.sh/simulated-seconds: "2592000", muster.sh/simulated-gpu-activity: "45"}
    spec:
      nodeSelector: {nvidia.com/gpu.product: NVIDIA-L4}
      containers: [{name: main, image: "example/detection:1", ports: [{containerPort: 8080}], resources: {limits: {nvidia.com/gpu: 1}}}]
---
apiVersion: v1
kind: Service
metadata: {name: detector, namespace: vision}
spec: {selector: {app: detector}, ports: [{port: 8080}]}
