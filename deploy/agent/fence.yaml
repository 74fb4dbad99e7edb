# The Service through which fenced Pods reach an agent that runs in the cluster: `fence.address` of its entry is
# `muster-fence.muster-system.svc:7460`. The active agent's Pod has the labels below.
#
#   kubectl apply -f deploy/agent/fence.yaml
apiVersion: v1
kind: Service
metadata: {name: muster-fence, namespace: muster-system}
spec:
  selector: {app: muster-agent, muster.sh/agent: active}
  # An agent without the hub is not ready, and must still answer.
  publishNotReadyAddresses: true
  ports:
  - {name: fence, port: 7460, protocol: UDP}
