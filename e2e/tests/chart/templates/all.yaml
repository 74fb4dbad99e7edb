apiVersion: v1
kind: ConfigMap
metadata: {name: demo, labels: {app: demo}}
data: {WORD: {{ .Values.word }}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: demo, annotations: {example.com/role: trainer}}
---
apiVersion: v1
kind: Service
metadata: {name: demo, labels: {app: demo}}
spec: {selector: {app: demo}, ports: [{port: 8080}]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: demo}
spec: {minAvailable: 1, selector: {matchLabels: {app: demo}}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: demo}
spec: {podSelector: {matchLabels: {app: demo}}}
---
# A Job's template cannot change, so its name does.
apiVersion: batch/v1
kind: Job
metadata: {name: demo-{{ .Values.word }}, labels: {app: demo}}
spec:
  template:
    metadata: {labels: {app: demo}}
    spec:
      restartPolicy: Never
      serviceAccountName: demo
      containers: [{name: main, image: busybox, command: [printenv, WORD], envFrom: [{configMapRef: {name: demo}}]}]
---
apiVersion: v1
kind: Pod
metadata: {name: demo-test, annotations: {helm.sh/hook: test}}
spec:
  restartPolicy: Never
  containers: [{name: main, image: busybox, command: [echo, tested, {{ .Values.word }}]}]
{{- if .Values.daemon }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: demo}
{{- end }}
{{- if .Values.definition }}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: demos.example.com}
{{- end }}
