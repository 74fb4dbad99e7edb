# shellcheck shell=bash
# `muster` and a gateway go on when answers are lost, and when the replica in their kubeconfig freezes.
# shellcheck source=/dev/null
. "$CHECKOUT/e2e/shell/prelude.sh"
trap '[ $? = 0 ] || tail -n 8 ./*.log' EXIT

write_entry one "nodes: [{count: 1, cpu: '4', memory: 8Gi}]"
echo "members: [$(cat one.yaml)]" >members.yaml
muster up --state hub --members members.yaml --election-timeout-ms 1000 >hub.log 2>&1 &
export KUBECONFIG=$PWD/hub/kubeconfig
eventually test -e "$KUBECONFIG"
until_ready one
leader=$(muster replicas | sed -n 's/^controller-\(.\) leads.*/\1/p')
follower=$((leader % 3 + 1))

# issue NAME SERVER [FLAG]...: writes the kubeconfig NAME, which kubectl has turned into YAML.
issue() {
    muster user add "$1" --group system:masters --out "$1" "${@:3}"
    kubectl --kubeconfig "$1" config set-cluster muster --server "$2"
    prints '7440,.*7441,.*7442,.*7443' grep addresses "$1"
}

# losing PATTERN ARGUMENT...: runs `muster`, and loses the answer to its first request with the pattern.
losing() {
    echo "$1" >lose
    KUBECONFIG=lossy muster "${@:2}" && test ! -e lose
}

# maps METADATA...: prints a ConfigMap for each argument.
maps() {
    printf -- '---\n{apiVersion: v1, kind: ConfigMap, metadata: {%s}}\n' "$@"
}

echo '== Reads and creates are repeated, and take effect once'
kubectl config view --raw -o 'jsonpath={.clusters[0].cluster.certificate-authority-data}' | base64 -d >hub.crt
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=proxy -keyout proxy.key -out proxy.crt \
    -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
python3 "$CHECKOUT/e2e/shell/outages/lossy_proxy.py" "744$follower" >proxy.log &
issue lossy https://127.0.0.1:7430 --token
kubectl --kubeconfig lossy config set-cluster muster --certificate-authority proxy.crt
eventually muster get clusters --kubeconfig lossy
prints one losing 'GET .*/clusters' get clusters
maps 'name: made-alone' | prints created losing POST apply -f -
maps 'name: made-a' 'name: made-b' | prints 'created.*created' losing 'batch .*POST' apply -f -
cat >batch.json <<'END'
{"requests": [{"method": "POST", "path": "/api/v1/namespaces/default/configmaps", "idempotencyKey": "k",
  "body": "{\"apiVersion\": \"v1\", \"kind\": \"ConfigMap\", \"metadata\": {\"generateName\": \"made-\"}}"}]}
END
for replica in "$leader" "$follower"; do
    prints '"code":201' kubectl --context "muster-$replica" create --raw /muster/v1/batch -f batch.json
done
test "$(kubectl get configmaps -o name | grep -c made-)" = 4
kubectl run bare --image none --restart Never --dry-run=client -o yaml --command -- true | prints created losing POST apply -f -
losing 'POST .*/jobs ' run --name count --detach --gpus 0 --cpus 0.1 -- \
    sh -c "echo before; until test -e $PWD/over; do sleep 0.2; done; echo after"

echo '== Other writes are not repeated'
maps 'name: made-a, labels: {a: b}' 'name: made-c' | refuses 'outcome is unknown' losing PATCH apply -f -
refuses 'outcome is unknown' losing DELETE delete configmap made-a
test "$(grep -c 'PATCH\|DELETE' proxy.log)" = 2

echo '== Concurrent commands update the list in a merged, commented file, and an older file stays as it is'
issue dana "https://127.0.0.1:744$leader"
echo '# my note' >>dana
rest=$(grep -v addresses dana)
echo '{kind: Config}' >other
seq 4 | KUBECONFIG=other:dana xargs -P 4 -I _ muster get clusters
prints "addresses: https://127.0.0.1:744$leader,.*744$follower" grep addresses dana
test "$(grep -v addresses dana)" = "$rest"
sed '/extensions:/,/muster.sh.replicas/d' dana >older
muster get clusters --kubeconfig older
refuses '' grep addresses older

echo '== The leader freezes under open streams and a gateway'
muster gateway --name second --kubeconfig dana --metrics-address 127.0.0.1:7482 >gateway.log 2>&1 &
muster get configmaps --watch --kubeconfig dana >watch.log 2>&1 &
muster get pods --watch --kubeconfig dana >pods.log 2>&1 &
timeout 120 muster wait count --kubeconfig dana >wait.log 2>&1 &
waiting=$!
timeout 120 muster logs --follow job/count --kubeconfig dana >count.log &
following=$!
timeout 120 muster logs --follow job/count --context "muster-$follower" >forwarded.log &
forwarded=$!
eventually grep before forwarded.log
eventually grep before count.log
eventually grep made-b watch.log
eventually curl --silent --fail http://127.0.0.1:7482/readyz
kill -STOP "$(grep -A 1 "\"name\": \"controller-$leader\"" hub/up.json | sed -n 's/.*"pid": \([0-9]*\).*/\1/p')"

maps 'name: later' | muster apply -f - --kubeconfig older
muster delete configmap made-b --kubeconfig dana
# A command that had waited for its connection to time out would take 5 s.
timeout 4 muster get clusters --kubeconfig dana
refuses '' timeout 1 muster get clusters --context "muster-$leader"
kubectl create serviceaccount newcomer
token=$(kubectl create token newcomer)
# Only the hub knows that this token is valid and lacks the right.
prints '403$' curl --silent --write-out '%{http_code}' -H "Authorization: Bearer $token" http://127.0.0.1:7480/default/web/
touch over
wait "$waiting"
wait "$following"
wait "$forwarded"
test "$(cat count.log forwarded.log | xargs)" = 'before after before after'
eventually grep later watch.log
eventually grep 'count.*Completed' pods.log
