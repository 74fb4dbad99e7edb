# shellcheck shell=bash
# A hub is restored from a backup that has no history, and is older than a running step of a pipeline.
# shellcheck source=/dev/null
. "$CHECKOUT/e2e/shell/prelude.sh"

echo 'members: [{name: box, location: {provider: onprem, region: lab}, priceClass: onPrem}]' >members.yaml
export KUBECONFIG=$PWD/hub/kubeconfig
up() {
    muster up --state hub --controllers 1 --members members.yaml --election-timeout-ms 2000 >>hub.log 2>&1 &
    eventually grep -qs '"ready": true' hub/up.json
}

# The second step holds a lock while it lives, and needs 4 s for its last save.
prepare="touch $PWD/began; until test -e $PWD/go; do sleep 0.2; done"
train="exec 9>$PWD/lock; flock -n 9 || touch $PWD/twice; echo >>$PWD/starts; trap 'sleep 4; exit' TERM; while :; do sleep 0.2; done"
cat >pipeline.yaml <<END
pipelineInfo: {name: weekly}
schemaVersion: 2.1.0
components: {prepare: {executorLabel: prepare}, train: {executorLabel: train}}
deploymentSpec:
  executors:
    prepare: {container: {image: busybox, command: [sh, -c, "$prepare"]}}
    train: {container: {image: busybox, command: [sh, -c, "$train"]}}
root:
  dag:
    tasks:
      prepare: {componentRef: {name: prepare}}
      train: {componentRef: {name: train}, dependentTasks: [prepare]}
END
up
muster pipeline run pipeline.yaml --name weekly --detach
eventually test -e began
muster backup --no-history old.backup
touch go
eventually test -e starts

mapfile -t processes < <(jq '.pid, .processes[].pid' hub/up.json)
kill -KILL "${processes[@]}" || true
wait
rm -r hub/controllers hub/up.json
eventually muster restore old.backup --state hub --controllers 1
up
eventually prints '^2 ' wc -l starts
test ! -e twice

refuses 'can be restored, but its history is incomplete' muster backup gap.backup
refuses 'history is incomplete' sh -c 'muster backup - >/dev/null'
refuses 'It is incomplete' muster inspect snapshot gap.backup
muster backup --no-history new.backup
