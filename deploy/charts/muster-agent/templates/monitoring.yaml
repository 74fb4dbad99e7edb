{{- /* Lets the Prometheus Operator scrape the agent. */}}
{{- if (.Values.serviceMonitor).enabled }}
---
apiVersion: v1
kind: Service
metadata: {name: muster-agent-metrics, namespace: muster-system, labels: {app: muster-agent, muster.sh/metrics: agent}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: muster-agent, muster.sh/agent: active}
  ports:
  - {name: metrics, port: 9464, targetPort: metrics}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: muster-agent
  namespace: muster-system
  labels: {{ toJson (.Values.serviceMonitor.labels | default dict) }}
spec:
  # The rules and dashboards expect the job name muster-agent.
  jobLabel: app
  selector: {matchLabels: {muster.sh/metrics: agent}}
  endpoints:
  - port: metrics
    interval: {{ .Values.serviceMonitor.interval | default "30s" | quote }}
{{- end }}
