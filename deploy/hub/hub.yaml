# The hub inside of a cluster: three replicas, each with a disk of its own. Its identity and keys are in the
# ConfigMap and the Secret `muster-hub`:
#
#   muster install IMAGE | kubectl apply -f -
#
# prints all of this with both.
apiVersion: v1
kind: Namespace
metadata: {name: muster-system}
---
# The Service for users: any replica answers.
apiVersion: v1
kind: Service
metadata: {name: muster, namespace: muster-system}
spec:
  type: LoadBalancer
  selector: {app: muster-hub}
  ports:
  - {name: api, port: 7440}
---
# Gives each replica a name. They need each other before any of them is ready.
apiVersion: v1
kind: Service
metadata: {name: muster-hub, namespace: muster-system}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: muster-hub}
  ports:
  - {name: raft, port: 7461}
---
# Metrics name all teams and need no token, so Muster's own jobs may not read them.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: muster-hub, namespace: muster-system}
spec:
  podSelector: {matchExpressions: [{key: app, operator: In, values: [muster-hub, muster-gateway]}]}
  ingress:
  - ports: [{port: 7440}, {port: 7451}, {port: 7461}, {port: 7480}, {port: 7481}]
  - from:
    - namespaceSelector: {}
      podSelector: {matchExpressions: [{key: muster.sh/owner, operator: DoesNotExist}]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: muster-hub, namespace: muster-system}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: muster-hub}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: muster-hub, namespace: muster-system, labels: {app: muster-hub}}
spec:
  replicas: 3
  serviceName: muster-hub
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: muster-hub}}
  template:
    metadata: {labels: {app: muster-hub}}
    spec:
      automountServiceAccountToken: false
      # Time for a leader to transfer its leadership.
      terminationGracePeriodSeconds: 10
      # The fault `pause` cannot stop process 1.
      shareProcessNamespace: true
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - {weight: 100, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: muster-hub}}}}
          - {weight: 50, podAffinityTerm: {topologyKey: topology.kubernetes.io/zone, labelSelector: {matchLabels: {app: muster-hub}}}}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: hub
        image: muster
        command: [muster, controller]
        args: ["--config=/hub/config.json", "--name=$(POD_NAME)", "--listen=$(POD_IP)", "--loopback-api"]
        env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        # Terraform's providers and the clouds' CLIs need a temporary folder and a home that they can write to.
        - {name: HOME, value: /tmp}
        ports:
        - {name: api, containerPort: 7440}
        - {name: agents, containerPort: 7451}
        - {name: raft, containerPort: 7461}
        - {name: ops, containerPort: 7471}
        readinessProbe: {httpGet: {path: /readyz, port: ops}, periodSeconds: 2}
        resources:
          requests: {cpu: 100m, memory: 256Mi}
          limits: {memory: 2Gi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: hub, mountPath: /hub, readOnly: true}
        - {name: state, mountPath: /state}
        - {name: tmp, mountPath: /tmp}
      volumes:
      - {name: tmp, emptyDir: {}}
      - name: hub
        projected:
          defaultMode: 0440
          sources:
          - configMap: {name: muster-hub}
          - secret: {name: muster-hub}
  volumeClaimTemplates:
  - metadata: {name: state}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 10Gi}}
