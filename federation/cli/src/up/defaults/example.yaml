# Three jobs with the same GPUs. Price, data location and allowed regions send them to different members.
apiVersion: batch/v1
kind: Job
metadata: {name: cheapest, namespace: default}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: main
        image: example/train:1
        command: [sh, -c, "echo training; sleep 1; echo done"]
        resources: {limits: {nvidia.com/gpu: "8"}}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: near-its-data
  namespace: default
  annotations: {muster.sh/placement-spec: '{"gpus":{"anyOf":[{"model":"NVIDIA-A100-SXM4-80GB"}]},"datasets":["protein-maps"]}'}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: main
        image: example/train:1
        command: [sh, -c, "echo training; sleep 1; echo done"]
        resources: {limits: {nvidia.com/gpu: "8"}}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: by-the-law
  namespace: default
  annotations: {muster.sh/placement-spec: '{"gpus":{"anyOf":[{"model":"NVIDIA-A100-SXM4-80GB"}]},"datasets":["patient-scans"]}'}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: main
        image: example/train:1
        command: [sh, -c, "echo training; sleep 1; echo done"]
        resources: {limits: {nvidia.com/gpu: "8"}}
