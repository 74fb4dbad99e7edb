# The gateway of a hub in a cluster. `muster install` prints it with its credential, the Secret `muster-gateway`.
#
# Callers' tokens reach this Service unencrypted, so publish it only through an Ingress with TLS.
apiVersion: v1
kind: Service
metadata: {name: muster-gateway, namespace: muster-system}
spec:
  selector: {app: muster-gateway}
  ports:
  - {name: http, port: 7480}
---
# The Service that agents dial, with mutual TLS.
apiVersion: v1
kind: Service
metadata: {name: muster-tunnels, namespace: muster-system}
spec:
  type: ClusterIP
  selector: {app: muster-gateway}
  ports:
  - {name: tunnels, port: 7481}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: muster-gateway, namespace: muster-system, labels: {app: muster-gateway}}
spec:
  # Each gateway needs a name and a tunnel address of its own.
  replicas: 1
  strategy: {type: Recreate}
  selector: {matchLabels: {app: muster-gateway}}
  template:
    metadata: {labels: {app: muster-gateway}}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: gateway
        image: muster
        command: [muster, gateway]
        args:
        - --name=muster-gateway
        - --kubeconfig=/hub/kubeconfig
        - --listen=0.0.0.0:7480
        - --plain-http
        - --url=http://muster-gateway.muster-system.svc:7480
        - --tunnel-listen=0.0.0.0:7481
        - --tunnel-address=muster-tunnels.muster-system.svc:7481
        - --metrics-address=0.0.0.0:7482
        ports:
        - {name: http, containerPort: 7480}
        - {name: tunnels, containerPort: 7481}
        - {name: ops, containerPort: 7482}
        readinessProbe: {httpGet: {path: /readyz, port: ops}, periodSeconds: 2}
        resources:
          requests: {cpu: 20m, memory: 64Mi}
          limits: {memory: 1Gi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: hub, mountPath: /hub, readOnly: true}
      volumes:
      - {name: hub, secret: {secretName: muster-gateway}}
