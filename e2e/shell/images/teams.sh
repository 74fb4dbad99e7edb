# shellcheck shell=bash disable=SC2016,SC2119
# A root agent serves two teams, and gets a uidRange while a pod runs.
# shellcheck source=e2e/shell/images/common.sh
. "$CHECKOUT/e2e/shell/images/common.sh"
trap clean_up EXIT
start_registry
start_hub
kubectl get secret login -o 'jsonpath={.data.\.dockerconfigjson}' | base64 --decode >logins.json
kubectl create namespace speech
mkdir -m 1777 scratch
ENTRY="nodes: [{count: 1, cpu: 4, memory: 8Gi}],
    images: {certificates: $PWD/site.pem, logins: $PWD/logins.json, shared: [{path: $PWD/scratch, writable: true}]}"

run() {
    muster run --gpus 0 --cpus 0.1 --grace 1s --image "$REGISTRY/$1" "${@:2}"
}

has_no_warning() {
    local status
    status=$(muster status)
    [[ $status != *uidRange* ]]
}

# Without a range, the second team brings a warning.
agent box "$ENTRY"
run user:1 --name early --detach -- sh -c 'umask 077; echo wheel >$MUSTER_CACHE/file; echo cached; sleep 600'
eventually prints cached muster logs job/early
has_no_warning
run base:1 -n speech -- true
eventually prints 'Warning: .* root on box.*uidRange' muster status

# The pod that runs keeps its user, its layers and its cache.
kill -KILL "$AGENT"
agent box "$ENTRY, uidRange: {first: 200000, last: 200099}"
run user:1 --name between -- sh -c 'test ! -e $MUSTER_CACHE/file && touch $MUSTER_CACHE/own'
eventually prints 'earlier pods use the namespace.s cache' kubectl get events
prints 'wheel.1000' muster exec job/early -- sh -c 'cat $MUSTER_CACHE/file; stat -c %u /home/app'
muster delete job early
eventually prints wheel run user:1 -- sh -c 'echo more >>$MUSTER_CACHE/file; cat $MUSTER_CACHE/file'
eventually has_no_warning

# Neither a program nor a later command reaches the other team's files.
run base:1 -n speech -- sh -c "umask 077; mkdir $PWD/scratch/speech; echo private >$PWD/scratch/speech/notes"
prints '^2000[0-9]{2}$' stat -c %u scratch/speech/notes
run base:1 --name late --detach -- sh -c "cat $PWD/scratch/speech/notes; sleep 600"
eventually prints 'Permission denied' muster logs job/late
refuses 'Permission denied' muster exec job/late -- cat "$PWD/scratch/speech/notes"
refuses 'not permitted' muster exec job/late -- mv "$PWD/scratch/speech" "$PWD/scratch/moved"
refuses 'not permitted' muster exec job/late -- kill -0 1
prints /dev/tty script -qec 'muster exec -it job/late -- tty' /dev/null

# The containers of a pod share their volumes and processes, whatever their users.
kubectl apply -f - <<END
apiVersion: v1
kind: Pod
metadata: {name: pair}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  volumes: [{name: v, emptyDir: {}}, {name: s, secret: {secretName: login, defaultMode: 256}}]
  initContainers:
  - name: side
    restartPolicy: Always
    image: $REGISTRY/base:1
    command: [sh, -c, 'sleep 600 & echo \$! >/v/pid; wait']
    volumeMounts: [{name: v, mountPath: /v}]
  containers:
  - name: main
    image: $REGISTRY/user:1
    command: [sh, -c, 'until test -s /v/pid; do sleep 0.1; done; xargs kill -0 </v/pid && grep -o auths /s/.dockerconfigjson']
    volumeMounts: [{name: v, mountPath: /v}, {name: s, mountPath: /s}]
END
eventually prints auths kubectl logs pair -c main
