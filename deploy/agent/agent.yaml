# The agent of a member, in the member's own cluster. Its name, the hub's address and its entry are in the Secret `muster-join`:
#
#   muster cluster join NAME --kubernetes IMAGE | kubectl apply -f -
#
# prints all of this with that Secret. Jobs keep running without the agent, so one is enough. It is replaced
# only when it has certainly ended.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: muster-agent, namespace: muster-system, labels: {app: muster-agent}}
spec:
  replicas: 1
  serviceName: muster-fence
  selector: {matchLabels: {app: muster-agent}}
  template:
    metadata: {labels: {app: muster-agent, muster.sh/agent: active}}
    spec:
      serviceAccountName: muster-agent
      # Time for the open requests to its replicas.
      terminationGracePeriodSeconds: 120
      # The fault `pause` cannot stop process 1.
      shareProcessNamespace: true
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: agent
        image: muster
        command: [muster, agent]
        args:
        - --name=$(MUSTER_MEMBER)
        - --join=$(MUSTER_HUB)
        - --ca-pin=$(MUSTER_CA_PIN)
        - --members-entry=/join/entry.json
        - --state=/state
        - --metrics-address=0.0.0.0:9464
        env:
        - {name: MUSTER_MEMBER, valueFrom: {secretKeyRef: {name: muster-join, key: member}}}
        - {name: MUSTER_HUB, valueFrom: {secretKeyRef: {name: muster-join, key: hub}}}
        - {name: MUSTER_CA_PIN, valueFrom: {secretKeyRef: {name: muster-join, key: caPin}}}
        # The token is used once. Later starts use the certificate in the agent's state.
        - {name: MUSTER_JOIN_TOKEN, valueFrom: {secretKeyRef: {name: muster-join, key: token}}}
        - {name: MUSTER_JOIN_TOKEN_FILE, value: /join/token}
        # Huge pages would waste memory.
        - {name: MIMALLOC_ALLOW_THP, value: "0"}
        ports:
        - {name: fence, containerPort: 7460, protocol: UDP}
        - {name: metrics, containerPort: 9464}
        readinessProbe: {httpGet: {path: /readyz, port: metrics}, periodSeconds: 2, failureThreshold: 5}
        resources:
          requests: {cpu: 20m, memory: 64Mi}
          limits: {memory: 512Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: join, mountPath: /join, readOnly: true}
        - {name: state, mountPath: /state}
      volumes:
      - name: join
        secret: {secretName: muster-join, items: [{key: entry.json, path: entry.json}, {key: token, path: token}]}
  volumeClaimTemplates:
  - metadata: {name: state}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Gi}}
