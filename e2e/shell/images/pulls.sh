# shellcheck shell=bash disable=SC2016,SC2119
# Pulls from a real registry, their failures, and the places of jobs with images.
# shellcheck source=e2e/shell/images/common.sh
. "$CHECKOUT/e2e/shell/images/common.sh"
trap clean_up EXIT
start_registry
start_hub

NODES="nodes: [{count: 1, cpu: '8', memory: 8Gi}]"
IMAGES="certificates: $PWD/site.pem"
run() {
    muster run --gpus 0 --cpus 0.1 --grace 1s "$@"
}
private() {
    run --pull-secret login --image "$REGISTRY/$1" "${@:2}"
}

# A job that requires its image keeps off a member that ignores it.
agent plain "$NODES"
refuses 'requires its image.*turn images on' private base:1 --require-image --plan -- true
agent one "$NODES, images: {$IMAGES, hostCommands: true}"
agent two "$NODES, images: {$IMAGES}"
two=$AGENT
prints 'runs on one, two; it is ignored on plain' private base:1 --plan -- true
private base:1 --name inside --region two -- test ! -e "$CHECKOUT"
has_digest inside base:1
eventually prints 'now, on two.*is cached on two; it runs on one' private base:1 --plan -- true
run --region one -- test -e "$CHECKOUT"

# A ServiceAccount supplies the login of pods that name none.
kubectl create namespace account
kubectl get secret login -o json | jq '.metadata = {name: "login"}' | kubectl -n account create -f -
kubectl -n account apply -f - <<<'{"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default"}, "imagePullSecrets": [{"name": "login"}]}'
run -n account --region two --image "$REGISTRY/base:1" -- true

# Another team gets no private image from the cache.
kubectl create namespace other
run -n other --name thief --region two --image "$REGISTRY/base:1" --detach -- true
eventually prints 'denies access' muster why -n other thief
prints 'ErrImagePull|ImagePullBackOff' kubectl get pods -n other
muster delete -n other job thief

# `latest` is pulled for every pod, and another tag only once.
for tag in latest 2; do prints old private "base:$tag" --region two -- cat /version; done
VERSION=new python3 "$HERE/images.py"
prints new private base:latest --region two -- cat /version
prints old private base:2 --region two -- cat /version

private layers:foreign --name foreign --region two --detach -- true
eventually prints 'built for linux/riscv64' muster why foreign
muster delete job foreign
run --name late --region two --pull-secret later --image "$REGISTRY/user:1" --detach -- true
eventually prints 'pull secret later is not used' muster why late
kubectl create secret docker-registry later --docker-server "https://$REGISTRY" --docker-username "${LOGIN%%:*}" --docker-password "${LOGIN#*:}"
muster wait late --timeout 3m

# A registry that stays silent does not keep a pod from being deleted, and its pull ends with it.
python3 -c '
import socket
connection, _ = socket.create_server(("127.0.0.1", 5444)).accept()
while connection.recv(4096): pass' &
silent=$!
run --name silent --region two --image localhost:5444/a:1 --detach -- true
eventually prints ContainerCreating kubectl get pods --selector job-name=silent
muster delete job silent
timeout 20 tail --pid "$silent" --follow /dev/null

# The agent is killed while it unpacks a layer.
private large:1 --name large --region two --detach -- test -s /part23
timeout 60 sh -c 'until test -e two/images/incoming/*/part0; do :; done'
kill -KILL "$two"
agent two "$NODES, images: {$IMAGES}"
muster wait large --timeout 3m
test -z "$(ls two/images/incoming)"

# On a full disk, the unused images go.
mkdir small
mount -t tmpfs -o size=16m small small
agent small "$NODES, images: {$IMAGES, cacheSize: 1Gi}"
private base:1 --region small -- true
private large:1 --name full --region small --detach -- true
eventually prints 'disk is full' muster why full
muster delete job full
private base:1 --region small -- true

# The doctor checks the whole path.
printf '{"auths": {"%s": {"auth": "%s"}}}' "$REGISTRY" "$(printf %s "$LOGIN" | base64)" >logins.json
echo "{name: a, limits: true, images: {$IMAGES, logins: $PWD/logins.json}}" >entry.yaml
refuses 'Images +ok.*Limits +ok.*Job +ok +it succeeded' muster doctor --members-entry entry.yaml --image "$REGISTRY/base:1"
refuses 'Job +PROBLEM.*images.certificates' muster doctor --image "$REGISTRY/base:1"

# The member's credential helper is asked for each pull. Its absence is named.
echo "{\"credHelpers\": {\"$REGISTRY\": \"site\"}}" >logins.json
refuses 'Job +PROBLEM.*docker-credential-site.*PATH' muster doctor --members-entry entry.yaml --image "$REGISTRY/base:1"
cat >bin/docker-credential-site <<END
#!/bin/sh
test "\$1 \$(cat)" = "get $REGISTRY" && echo '{"Username": "${LOGIN%%:*}", "Secret": "${LOGIN#*:}"}'
END
chmod +x bin/docker-credential-site
refuses 'Job +ok +it succeeded' muster doctor --members-entry entry.yaml --image "$REGISTRY/base:1"

# An ordinary user has no cgroup, and may have no namespaces.
share_executable
install -d -o 4321 -m 700 user closed
as_user=(setpriv --reuid 4321 --regid 4321 --clear-groups)
agent user "$NODES, limits: true" "${as_user[@]}"
kubectl run limited --image none --restart Never --overrides '{"spec": {"nodeSelector": {"muster.sh/cluster": "user"},
    "containers": [{"name": "main", "image": "none", "command": ["true"], "resources": {"limits": {"memory": "1Gi"}}}]}}'
eventually prints 'no cgroup is delegated' kubectl get events
forbid='echo 0 >/proc/sys/user/max_user_namespaces; exec setpriv --bounding-set -all muster agent --name closed --state closed --images'
refuses 'forbids user namespaces.*user.max_user_namespaces' "${as_user[@]}" unshare --map-root-user sh -c "$forbid"

# Limits hold without images too.
agent limits "$NODES, limits: true"
kubectl run hungry --image none --restart Never --overrides '{"spec": {"nodeSelector": {"muster.sh/cluster": "limits"},
    "containers": [{"name": "main", "image": "none", "command": ["dd", "if=/dev/zero", "of=/dev/null", "bs=256M", "count=1"],
    "resources": {"limits": {"memory": "64Mi"}}}]}}'
eventually prints OOMKilled kubectl get pod hungry
