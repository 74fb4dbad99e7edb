# shellcheck shell=bash disable=SC2016
# One scenario for each row of table.txt, written with the functions of cell.sh. No scenario knows its column.
# Pods have only sh and busybox. WORD is a new word for each scenario, here and in its pods.

FOREVER='while :; do busybox sleep 1; done'

row_folder() {
    mkdir -p project/tools
    printf '#!/bin/sh\necho "%s $FROM"\n' "$WORD" >project/tools/greet
    chmod +x project/tools/greet
    run folder tools/greet --workdir project --setup 'export FROM=setup'
    logs folder "$WORD setup"
}

row_outputs() {
    mkdir project
    echo old >project/changed
    run outputs 'echo $WORD >$MUSTER_OUTPUT/result; echo $WORD >changed' --workdir project
    muster outputs job/outputs --to fetched
    prints "^$WORD.$WORD$" cat fetched/result fetched/changed
}

row_checkpoint() {
    mkdir project
    cat >project/train <<END
if test -e out/1/done; then exec busybox sed 's/^/resumed /' out/1/done; fi
busybox mkdir -p out/1
echo $WORD >out/1/done
$FOREVER
END
    start checkpoint '. ./train' --workdir project --checkpoint-dir out --checkpoint-marker 'done' \
        --checkpoint-every 1s --checkpoint-settle 1s
    eventually has_stored_word checkpoint --checkpoint
    eventually is_running checkpoint
    kubectl patch job checkpoint --patch '{"spec": {"suspend": true}}'
    eventually is_stopped checkpoint
    kubectl patch job checkpoint --patch '{"spec": {"suspend": false}}'
    succeeds checkpoint
    logs checkpoint "resumed $WORD"
}

row_chain() {
    start earlier 'echo $WORD >$MUSTER_OUTPUT/rows'
    run later 'busybox cat $MUSTER_INPUT_EARLIER/rows' --input job/earlier
    logs later "$WORD"
}

# The second step succeeds only if it sees nothing of the first one's changes.
row_pipeline() {
    mkdir input
    echo "$WORD" >input/part
    muster dataset add input input
    cat >objects.yaml <<END
apiVersion: muster.sh/v1alpha1
kind: PipelineRun
metadata: {name: writes}
spec:
  placement: {clusterSelector: {matchLabels: {topology.kubernetes.io/region: $REGION}}}
  pipeline:
    schemaVersion: 2.1.0
    components:
      import: {executorLabel: import, outputDefinitions: {artifacts: {rows: {}}}}
      change: {executorLabel: change, inputDefinitions: {artifacts: {rows: {}}}}
    deploymentSpec:
      executors:
        import: {importer: {artifactUri: {constant: "dataset://input"}}}
        change:
          container:
            image: $IMAGE
            command: [sh, -ec, 'cd \$0; busybox grep $WORD part; echo changed >part; busybox mkdir cache']
            args: ["{{\$.inputs.artifacts['rows'].path}}"]
    root:
      dag:
        tasks:
          import: {componentRef: {name: import}}
          first:
            componentRef: {name: change}
            inputs: &rows {artifacts: {rows: {taskOutputArtifact: {producerTask: import, outputArtifactKey: rows}}}}
          second: {componentRef: {name: change}, inputs: *rows, dependentTasks: [first]}
END
    prints "second +Succeeded +$MEMBER" timeout "$PATIENCE" muster pipeline run objects.yaml
}

row_dataset() {
    mkdir rows
    echo "$WORD" >rows/part
    muster dataset add rows rows
    run dataset 'busybox cat $MUSTER_DATASET_ROWS/part' --data rows
    logs dataset "$WORD"
}

row_model() {
    run train 'echo $WORD >$MUSTER_OUTPUT/weights'
    muster model register "$WORD" --from job/train
    run predict "busybox cat \$MUSTER_MODEL_${WORD^^}/weights" --model "$WORD@1"
    logs predict "$WORD"
}

row_secret() {
    kubectl create secret generic team --from-literal "SHARED=shared-$WORD" -o yaml >objects.yaml
    OWN=own-$WORD run secret 'echo $SHARED $OWN' --secret team --secret-env OWN
    logs secret "shared-$WORD own-$WORD"
}

row_cache() {
    run fill 'echo $WORD >${MUSTER_CACHE:?}/package'
    run reuse 'busybox cat $MUSTER_CACHE/package'
    logs reuse "$WORD"
}

# This machine has ssh and the image has none, so a pod that finds it runs outside the image.
row_image() {
    local program
    program=$(command -v ssh)
    run image "test ! -e $program; busybox echo \$WORD" --require-image
    logs image "$WORD"
}

row_gang() {
    run gang '
        test $RANK = 1 || exec busybox nc -l -p $MASTER_PORT -e busybox echo "rank $RANK of $WORLD_SIZE"
        until heard=$(busybox nc -w 60 $MASTER_ADDR $MASTER_PORT </dev/null | busybox grep rank); do busybox sleep 1; done
        echo "rank $RANK heard $heard"' --nodes 2 --gpus "$GANG_GPUS"
    logs gang 'rank 1 heard rank 0 of 2' --all-ranks
}

row_launcher() {
    run launcher '
        for host in $(busybox cut -d" " -f1 $MUSTER_HOSTFILE); do ssh $host "echo $WORD in \${SLURMD_NODENAME:-\$MUSTER_RANK}"; done
        ' --nodes 2 --gpus "$GANG_GPUS" --launcher
    logs launcher "$WORD in (0|n1).*$WORD in (1|n2)"
}

row_sweep() {
    run sweep 'echo $WORD $((side * side)) >$MUSTER_OUTPUT/area' --sweep side=2,3
    muster outputs job/sweep --to fetched
    prints "^$WORD 4.$WORD 9$" cat fetched/0_side=2/area fetched/1_side=3/area
}

row_rerun() {
    local digest
    mkdir project
    echo 'echo $WORD $side $NOTE' >project/train
    run first '. ./train' --workdir project --sweep side=2,3
    rm -r project
    muster rerun first:1 --name again --env NOTE=changed --detach
    succeeds again
    logs again "$WORD 3 changed"
    # Only members that run images report a digest.
    digest=$(muster describe job/first | sed -n 's/^  Image: .*@/@/p')
    [ -z "${HAS_DIGESTS-}" ] || prints '^@sha256:' echo "$digest"
    prints "^$IMAGE$digest$" kubectl get job again -o 'jsonpath={..image}'
}

row_debug() {
    mkdir project
    echo 'busybox mkdir -p out/1; echo saved $WORD >out/1/done; echo kept $WORD >trace; exit 3' >project/train
    start crash '. ./train' --workdir project --checkpoint-dir out --checkpoint-marker 'done' --checkpoint-settle 1s
    refuses failed muster wait job/crash --timeout "${PATIENCE}s"
    prints "saved $WORD.kept $WORD.set $WORD" timeout "$PATIENCE" muster debug crash --name shell \
        <<<'busybox cat out/1/done trace; echo set $WORD; echo spoiled >out/1/done'
    succeeds shell
    muster outputs job/crash --checkpoint --to stored
    prints "^saved $WORD$" cat stored/1/done
}

# The outer shell passes no signal on, and its last command keeps it from replacing itself with the program.
row_signal() {
    local program='trap "echo $WORD >$MUSTER_OUTPUT/saved; exit" TERM; echo begun $WORD; '$FOREVER
    start signal 'sh -c "$PROGRAM"; echo ended' --env "PROGRAM=$program"
    logs signal "begun $WORD"
    muster cancel signal
    eventually has_stored_word signal
}

row_ssh() {
    start ssh "echo begun \$WORD; $FOREVER"
    logs ssh "begun $WORD"
    eventually is_running ssh
    prints "$WORD typed" timeout "$PATIENCE" muster ssh job/ssh -- 'read line; echo $WORD $line' <<<typed
}

row_curves() {
    start curves 'echo "{\"step\": 7, \"$WORD\": 2.5}" >$MUSTER_OUTPUT/metrics.jsonl; '"$FOREVER"
    eventually prints "$WORD,7,2.5" muster curves job/curves -o csv
    eventually is_running curves
}

# Only a job that has started again can hang a second time.
row_hang() {
    start hang "echo begun; $FOREVER" --hang-timeout 5s
    eventually prints 'Last hang.*[23] of 3' muster why hang
}

# The queues have one GPU together. The borrower has no retries, so it would not return after a failure.
row_preemption() {
    {
        muster queue create owner --gpus 1 --cohort features --dry-run
        echo ---
        muster queue create borrower --gpus 0 --cohort features --dry-run
    } >objects.yaml
    kubectl apply --filename objects.yaml
    start borrower "$FOREVER" --queue borrower
    eventually is_running borrower
    start owner "$FOREVER" --queue owner
    eventually is_running owner
    eventually is_stopped borrower
    muster cancel owner
    eventually is_running borrower
}

row_driver() {
    mkdir project
    cat >project/drive <<END
echo $WORD >sent
muster run --name child --region $REGION --image $IMAGE --cpus 0.1 --workdir . -- sh -c 'busybox cp sent \$MUSTER_OUTPUT/echo'
muster outputs job/child --to fetched
busybox sed 's/^/fetched /' fetched/echo
END
    run driver '. ./drive' --workdir project --hub-access
    logs driver "fetched $WORD"
}

row_serving() {
    local url
    mkdir -p weights/v1
    echo "$WORD" >weights/v1/models
    muster model register "$WORD" --from weights
    submit serve "model://$WORD@1" --name serving --public --min-replicas 1 --command -- \
        sh -c 'exec busybox httpd -f -p $PORT -h /mnt/models'
    kubectl wait inferenceservice/serving --for condition=Ready --timeout "${PATIENCE}s"
    url=$(kubectl get inferenceservice serving -o 'jsonpath={.status.url}')
    eventually prints "^$WORD$" curl --silent --show-error --max-time 30 "$url/v1/models"
}

row_drain() {
    start drain "$FOREVER"
    eventually is_running drain
    muster cluster drain "$MEMBER" --wait --timeout "${PATIENCE}s"
    eventually is_stopped drain
    muster cluster undrain "$MEMBER"
    eventually is_running drain
}
