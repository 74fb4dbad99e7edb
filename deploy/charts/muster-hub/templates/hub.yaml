{{- /* Fills the values into deploy/hub, the single source for this chart and `muster install`. */}}
{{- if ne .Release.Namespace "muster-system" }}
{{- fail "install it with --namespace muster-system --create-namespace: the replicas know each other by names of that namespace" }}
{{- end }}
{{- $values := .Values }}
{{- /* `helm upgrade --reuse-values` leaves out the defaults of values that an older chart lacked. */}}
{{- $account := (.Values.serviceAccount).name }}
{{- if (.Values.serviceAccount).create }}
{{- $account = $account | default "muster-hub" }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $account | quote }}
  namespace: muster-system
  annotations: {{ toJson .Values.serviceAccount.annotations }}
{{- else if (.Values.serviceAccount).annotations }}
{{- fail "serviceAccount.annotations: they need serviceAccount.create=true; annotate an existing account yourself" }}
{{- end }}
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
{{- /* Kubernetes refuses a change of the claims' template, and `helm template` cannot see whether there is one. */}}
{{- $seesCluster := not (empty (lookup "apps/v1" "StatefulSet" "muster-system" "")) }}
{{- $size := ternary "128Gi" "10Gi" (and $seesCluster (empty ($values.store).bucket)) }}
{{- with lookup "apps/v1" "StatefulSet" "muster-system" $object.metadata.name }}
{{- $size = (index .spec.volumeClaimTemplates 0).spec.resources.requests.storage }}
{{- end }}
{{- $_ := set $claim.spec.resources.requests "storage" ($values.storage | default $size) }}
{{- with $values.storageClass }}{{ $_ := set $claim.spec "storageClassName" . }}{{ end }}
{{- with $account }}{{ $_ := set $pod "serviceAccountName" . }}{{ end }}
{{- with $values.imagePullSecrets }}{{ $_ := set $pod "imagePullSecrets" . }}{{ end }}
{{- with $values.podAnnotations }}{{ $_ := set $object.spec.template.metadata "annotations" . }}{{ end }}
{{- /* Replicas read their configuration only at the start, so a change must replace them. */}}
{{- with $values.store }}
{{- $annotations := merge (dict "muster.sh/store-settings" (toJson . | sha256sum)) ($values.podAnnotations | default dict) }}
{{- $_ := set $object.spec.template.metadata "annotations" $annotations }}
{{- end }}
{{- with $values.opsTokenSecret }}
{{- /* A missing Secret closes the metrics, but must not keep the hub from starting. */}}
{{- $_ := set $pod "volumes" (append $pod.volumes (dict "name" "ops-token" "secret" (dict "secretName" . "optional" true))) }}
{{- $_ := set $container "volumeMounts" (append $container.volumeMounts (dict "name" "ops-token" "mountPath" "/ops-token" "readOnly" true)) }}
{{- $_ := set $container "env" (append $container.env (dict "name" "MUSTER_OPS_TOKEN_FILE" "value" "/ops-token/token")) }}
{{- end }}
{{- with $values.envFrom }}{{ $_ := set $container "envFrom" . }}{{ end }}
{{- with $values.env }}{{ $_ := set $container "env" (concat $container.env .) }}{{ end }}
{{- with $values.volumeMounts }}{{ $_ := set $container "volumeMounts" (concat $container.volumeMounts .) }}{{ end }}
{{- with $values.volumes }}{{ $_ := set $pod "volumes" (concat $pod.volumes .) }}{{ end }}
{{- end }}
{{- if ne $object.kind "Namespace" }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- if .Values.membersOutside }}
{{- range until (int .Values.replicas) }}
{{- $service := $.Files.Get "manifests/members.yaml" | replace "muster-hub-0" (printf "muster-hub-%d" .) | fromYaml }}
{{- with ($values.membersService).annotations }}{{ $_ := set $service.metadata "annotations" . }}{{ end }}
---
{{ toYaml $service }}
{{- end }}
{{- end }}
{{- if and .Values.store (not .Values.hub) }}
{{- fail "store: it needs the value hub; otherwise write it into config.json of the ConfigMap muster-hub" }}
{{- end }}
{{- with .Values.hub }}
{{- $config := deepCopy .config }}
{{- if and $config.replicas (gt (int $values.replicas) (len $config.replicas)) }}
{{- fail "replicas: hub.config lists fewer; write new values with `muster install IMAGE --values --replicas N --resize`" }}
{{- end }}
{{- with $values.store }}{{ $_ := set $config "store" . }}{{ end }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: muster-hub, namespace: muster-system}
data:
  config.json: {{ $config | toJson | quote }}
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
