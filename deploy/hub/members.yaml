# The Service through which outside members reach muster-hub-0; each replica has one. A member's calls must reach the replica
# that holds its session, so replicas cannot share a load balancer.
apiVersion: v1
kind: Service
metadata: {name: muster-hub-0, namespace: muster-system}
spec:
  type: LoadBalancer
  selector: {statefulset.kubernetes.io/pod-name: muster-hub-0}
  ports:
  - {name: agents, port: 7451}
