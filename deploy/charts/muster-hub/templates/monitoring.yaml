{{- /* Lets the Prometheus Operator scrape the replicas. */}}
{{- if (.Values.serviceMonitor).enabled }}
---
apiVersion: v1
kind: Service
metadata: {name: muster-hub-metrics, namespace: muster-system, labels: {app: muster-hub, muster.sh/metrics: hub}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: muster-hub}
  ports:
  - {name: metrics, port: 7471, targetPort: ops}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: muster-hub
  namespace: muster-system
  labels: {{ toJson (.Values.serviceMonitor.labels | default dict) }}
spec:
  # The rules and dashboards expect the job name muster-hub.
  jobLabel: app
  selector: {matchLabels: {muster.sh/metrics: hub}}
  endpoints:
  - port: metrics
    interval: {{ .Values.serviceMonitor.interval | default "30s" | quote }}
    # Keeps the label `namespace` of the teams, which the operator would replace with muster-system.
    honorLabels: true
    {{- with .Values.opsTokenSecret }}
    authorization: {credentials: {name: {{ . | quote }}, key: token}}
    {{- end }}
{{- end }}
