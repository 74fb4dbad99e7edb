{{- /* Fills the values into deploy/hub, the single source for this chart and `muster install`. */}}
{{- if ne .Release.Namespace "muster-system" }}
{{- fail "install it with --namespace muster-system --create-namespace: the replicas know each other by names of that namespace" }}
{{- end }}
{{- $values := .Values }}
{{- range splitList "\n---\n" (.Files.Get "manifests/hub.yaml") }}
{{- $object := fromYaml . }}
{{- if and (eq $object.kind "Service") (eq $object.metadata.name "muster") }}
{{- $_ := set $object.spec "type" $values.service.type }}
{{- with $values.service.annotations }}{{ $_ := set $object.metadata "annotations" . }}{{ end }}
{{- end }}
{{- if eq $object.kind "StatefulSet" }}
{{- $pod := $object.spec.template.spec }}
{{- $container := index $pod.containers 0 }}
{{- $claim := index $object.spec.volumeClaimTemplates 0 }}
{{- $_ := set $object.spec "replicas" $values.replicas }}
{{- $_ := set $container "image" (required "image: an image with muster on its PATH is needed; `muster install IMAGE --values` writes it" $values.image) }}
{{- with $values.resources }}{{ $_ := set $container "resources" . }}{{ end }}
{{- with $values.nodeSelector }}{{ $_ := set $pod "nodeSelector" . }}{{ end }}
{{- with $values.tolerations }}{{ $_ := set $pod "tolerations" . }}{{ end }}
{{- $_ := set $claim.spec.resources.requests "storage" $values.storage }}
{{- with $values.storageClass }}{{ $_ := set $claim.spec "storageClassName" . }}{{ end }}
{{- end }}
{{- if ne $object.kind "Namespace" }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- if .Values.membersOutside }}
{{- range until (int .Values.replicas) }}
---
{{ $.Files.Get "manifests/members.yaml" | replace "muster-hub-0" (printf "muster-hub-%d" .) }}
{{- end }}
{{- end }}
{{- with .Values.hub }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: muster-hub, namespace: muster-system}
data:
  config.json: {{ .config | toJson | quote }}
---
apiVersion: v1
kind: Secret
metadata:
  name: muster-hub
  namespace: muster-system
  # Sealed data cannot be read without these keys.
  annotations: {helm.sh/resource-policy: keep}
immutable: true
data:
  secrets.key: {{ .keys | b64enc }}
  authority.sealed: {{ .authority | b64enc }}
{{- end }}
