# shellcheck shell=bash
# KServe's usual form with a transformer, a canary, a full quota, a WebSocket, and the leaders of a LeaderWorkerSet.

# shellcheck source=/dev/null
. "$CHECKOUT/e2e/shell/daily/serving.sh"
OPENAI_API_KEY=$(cat "$HUB_STATE/pki/admin.token")
small_runtime
small_version net old
small_version net new
muster model promote net 1 --alias live
muster queue create "$TEAM" --gpus 3 -n "$TEAM"
cat >net.yaml <<END
apiVersion: serving.kserve.io/v1beta1
kind: InferenceService
metadata: {name: net, labels: {kueue.x-k8s.io/queue-name: $TEAM}}
spec:
  predictor:
    huggingface: {storageUri: "model://net@live", resources: {limits: {nvidia.com/gpu: 1}}}
  transformer:
    containers: [{name: kserve-container, image: "python:3", command: [python3, $DAILY/small_model.py]}]
END
prints pod/net muster plan -f net.yaml
kubectl apply -f net.yaml
eventually prints '^OLD .* 200$' call "$TEAM/net/"

kubectl create poddisruptionbudget net --selector serving.kserve.io/inferenceservice=net --max-unavailable 1
kubectl wait pdb/net --for 'jsonpath={.status.disruptionsAllowed}=1'
prints 'net +N/A +1 +1 ' kubectl get pdb
prints '^1 1$' kubectl get pdb net -o 'jsonpath={.metadata.generation} {.status.observedGeneration}'

# An accepted canary ends once the predictor has its version.
predictor net '"canaryTrafficPercent": 10'
muster model promote net 2 --alias live
eventually prints '^NEW' call "$TEAM/net/"
predictor net '"canaryTrafficPercent": null'
kubectl wait isvc/net --for 'jsonpath={.status.model}=net@2' --timeout 2m
eventually replicas net 1

# A service that fills its quota says so, and a strategy lets it go on.
predictor net '"minReplicas": 3'
kubectl rollout status deployment/net-predictor
muster model promote net 1 --alias live
eventually prints "waits in the queue $TEAM.*deploymentStrategy" kubectl get isvc net -o 'jsonpath={.status.conditions}'
predictor net '"deploymentStrategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 2}}'
kubectl wait isvc/net --for 'jsonpath={.status.model}=net@1' --timeout 2m

# A Secret in the model's fields needs the same right as in a container.
kubectl annotate namespace "$TEAM" muster.sh/restrict-secrets=true
kubectl create rolebinding ada --clusterrole muster:submit --user ada
refuses 'restricted Secret "keys"' kubectl --as ada patch isvc net --type merge \
    -p '{"spec": {"predictor": {"huggingface": {"envFrom": [{"secretRef": {"name": "keys"}}]}}}}'
kubectl delete isvc net

# Two groups declare the same port on one machine.
kubectl apply -f - <<END
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata: {name: large}
spec:
  replicas: 2
  leaderWorkerTemplate:
    size: 2
    leaderTemplate:
      spec:
        containers:
        - name: leader
          image: python:3
          command: [python3, $DAILY/small_model.py, --http_port, \$(PORT)]
          ports: [{containerPort: 8080}]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1}
    workerTemplate: {spec: {containers: [{name: worker, image: busybox, command: [sleep, 1d]}]}}
---
apiVersion: v1
kind: Service
metadata: {name: large}
spec:
  selector: {leaderworkerset.sigs.k8s.io/name: large, leaderworkerset.sigs.k8s.io/worker-index: "0"}
  ports: [{port: 8080}]
END
eventually prints 2/2 muster services large
both_answer() {
    test "$(for _ in {1..8}; do chat large | grep -oE '[0-9a-f]{32}'; done | sort -u | wc -l)" = 2
}
eventually both_answer

address=${GATEWAY#http://}
exec 3<>"/dev/tcp/${address%:*}/${address#*:}"
printf 'GET /%s/large/ HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nAuthorization: Bearer %s\r\n\r\n' "$TEAM" "$OPENAI_API_KEY" >&3
read -r -t 60 status <&3
prints ' 101 ' echo "$status"
while read -r -t 60 header <&3 && [ "$header" != $'\r' ]; do :; done
for word in ping pong; do
    echo $word >&3
    read -r -t 60 echoed <&3
    test "$echoed" = $word
done
in_flight() {
    muster services large -o json | jq -e ".services[0].traffic.inFlight == $1"
}
eventually in_flight 1
exec 3>&-
eventually in_flight 0
