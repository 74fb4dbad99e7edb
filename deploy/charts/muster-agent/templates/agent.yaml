{{- /* Fills the values into deploy/agent, the single source for this chart, `kubectl apply -k`, and `muster cluster join`. */}}
{{- if ne .Release.Namespace "muster-system" }}
{{- fail "install it with --namespace muster-system --create-namespace: fenced Pods look for the agent there" }}
{{- end }}
{{- if .Values.rbac.create }}
{{- range splitList "\n---\n" (.Files.Get "manifests/rbac.yaml") }}
{{- $object := fromYaml . }}
{{- if eq $object.kind "ServiceAccount" }}
{{- with ($.Values.serviceAccount).annotations }}{{ $_ := set $object.metadata "annotations" . }}{{ end }}
{{- end }}
{{- if and $.Values.namespaces (eq $object.kind "ClusterRoleBinding") (eq $object.metadata.name "muster-agent-jobs") }}
{{- /* The role is bound only in the jobs' namespaces. */}}
{{- $_ := set $object "kind" "RoleBinding" }}
{{- range $.Values.namespaces }}
{{- $_ := set $object.metadata "namespace" . }}
---
{{ toYaml $object }}
{{- end }}
{{- else if ne $object.kind "Namespace" }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- end }}
---
{{ .Files.Get "manifests/fence.yaml" | fromYaml | toYaml }}
{{- $agent := .Files.Get "manifests/agent.yaml" | fromYaml }}
{{- $pod := $agent.spec.template.spec }}
{{- $container := index $pod.containers 0 }}
{{- $claim := index $agent.spec.volumeClaimTemplates 0 }}
{{- $_ := set $container "image" (required "image: an image with muster on its PATH is needed; `muster cluster join NAME --kubernetes IMAGE --values` writes it" .Values.image) }}
{{- with .Values.resources }}{{ $_ := set $container "resources" . }}{{ end }}
{{- with .Values.nodeSelector }}{{ $_ := set $pod "nodeSelector" . }}{{ end }}
{{- with .Values.tolerations }}{{ $_ := set $pod "tolerations" . }}{{ end }}
{{- /* Kubernetes refuses a change of the claims' template, and `helm template` cannot see whether there is one. */}}
{{- $seesCluster := not (empty (lookup "apps/v1" "StatefulSet" "muster-system" "")) }}
{{- $size := ternary "20Gi" "1Gi" $seesCluster }}
{{- with lookup "apps/v1" "StatefulSet" "muster-system" $agent.metadata.name }}
{{- $size = (index .spec.volumeClaimTemplates 0).spec.resources.requests.storage }}
{{- end }}
{{- $_ := set $claim.spec.resources.requests "storage" (.Values.storage | default $size) }}
{{- with .Values.storageClass }}{{ $_ := set $claim.spec "storageClassName" . }}{{ end }}
{{- with .Values.cacheVolume }}
{{- $_ := set $pod "volumes" (append $pod.volumes (set (deepCopy .) "name" "cache")) }}
{{- $_ := set $container "volumeMounts" (append $container.volumeMounts (dict "name" "cache" "mountPath" "/state/datasets")) }}
{{- end }}
{{- with .Values.imagePullSecrets }}{{ $_ := set $pod "imagePullSecrets" . }}{{ end }}
{{- with .Values.helperPullSecret }}
{{- $_ := set $pod "volumes" (append $pod.volumes (dict "name" "pull" "secret" (dict "secretName" .))) }}
{{- $_ := set $container "volumeMounts" (append $container.volumeMounts (dict "name" "pull" "mountPath" "/pull" "readOnly" true)) }}
{{- $_ := set $container "args" (append $container.args "--pull-secret=/pull/.dockerconfigjson") }}
{{- end }}
{{- with .Values.podAnnotations }}{{ $_ := set $agent.spec.template.metadata "annotations" . }}{{ end }}
{{- with .Values.env }}{{ $_ := set $container "env" (concat $container.env .) }}{{ end }}
{{- with .Values.namespaces }}{{ $_ := set $container "args" (append $container.args (printf "--namespaces=%s" (join "," .))) }}{{ end }}
{{- if gt (int .Values.replicas) 1 }}
{{- /* As with `muster cluster join --replicas`, the agents share one volume and elect a leader by Pod name. */}}
{{- $_ := unset $agent.spec "volumeClaimTemplates" }}
{{- $_ := set $agent.spec "replicas" (int .Values.replicas) }}
{{- $_ := set $agent.spec "podManagementPolicy" "Parallel" }}
{{- $_ := set $agent.spec.template.metadata "labels" (dict "app" "muster-agent") }}
{{- $_ := set $container "args" (append $container.args "--replica=$(MUSTER_POD)") }}
{{- $_ := set $container "env" (append $container.env (dict "name" "MUSTER_POD" "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.name")))) }}
{{- $_ := set $pod "volumes" (append $pod.volumes (dict "name" "state" "persistentVolumeClaim" (dict "claimName" "muster-agent"))) }}
{{- $_ := set $claim.spec "accessModes" (list "ReadWriteMany") }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: muster-agent, namespace: muster-system}
spec: {{ toYaml $claim.spec | nindent 2 }}
{{- end }}
---
{{ toYaml $agent }}
{{- with .Values.join }}
---
apiVersion: v1
kind: Secret
metadata:
  name: muster-join
  namespace: muster-system
  # An upgrade without a new token keeps this Secret.
  annotations: {helm.sh/resource-policy: keep}
stringData:
  member: {{ .member | quote }}
  hub: {{ .hub | quote }}
  caPin: {{ .caPin | quote }}
  token: {{ .token | quote }}
  entry.json: {{ .entry | toJson | quote }}
{{- end }}
