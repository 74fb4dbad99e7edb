# shellcheck shell=bash
# The steps that the sessions of all kinds of members share. MEMBER has room for four pods, and IMAGE has sh and busybox.
# It offers `corpus` read-only and `scratch` writable to the namespace default. They are the folders of these names here.

make_storage() {
    chmod 711 .
    mkdir -m 777 corpus scratch
    echo cat >corpus/label
    chmod 666 corpus/label
}

# Prints the field `volumes` for a machine or a Slurm site.
folders_as_volumes() {
    echo "volumes: {corpus: {path: $PWD/corpus, readOnly: true, namespaces: [default]}, scratch: {path: $PWD/scratch/, namespaces: [default]}}"
}

# run SCRIPT [FLAG]...
run() {
    muster run --image "$IMAGE" --gpus 0 --cpus 0.1 --grace 3s "${@:2}" -- sh -ec "$1"
}

# job_with JOB SOURCE SCRIPT: prints a Job that mounts the folder `runs` of a volume at /mnt/runs.
job_with() {
    jq -n --arg name "$1" --argjson source "$2" --arg script "$3" --arg image "$IMAGE" '{
        apiVersion: "batch/v1", kind: "Job", metadata: {$name},
        spec: {backoffLimit: 0, template: {spec: {restartPolicy: "Never", volumes: [{name: "data"} + $source], containers: [{
            name: "main", $image, command: ["sh", "-ec", $script],
            volumeMounts: [{name: "data", mountPath: "/mnt/runs", subPath: "runs"}]}]}}}}'
}

suspend() {
    kubectl patch job "$1" --patch '{"spec": {"suspend": true}}'
    eventually prints '^$' kubectl get pods --selector "job-name=$1" --field-selector status.phase=Running -o name
}

resume() {
    kubectl patch job "$1" --patch '{"spec": {"suspend": false}}'
}

# shellcheck disable=SC2016
volumes_are_read_and_written() {
    eventually prints "corpus +$MEMBER +read-only +default" muster volume list
    prints cat run 'busybox cat "$MUSTER_VOLUME_CORPUS/label"' --volume corpus
    prints 'Read-only file system' run '(echo dog >"$MUSTER_VOLUME_CORPUS/label") || true' --volume corpus
    prints 'Read-only file system' run 'busybox grep -q cat /data/label; (echo dog >/data/label) || true' --volume corpus:/data
    prints cat cat corpus/label

    job_with claim '{"persistentVolumeClaim": {"claimName": "scratch"}}' 'echo written >/mnt/runs/file' | kubectl create -f -
    muster wait job/claim --timeout 3m
    prints written run 'busybox cat /scratch/runs/file' --volume scratch:/scratch
    prints written cat scratch/runs/file
}

# shellcheck disable=SC2016
checkpoints_stay_on_their_volume() {
    local script='if test -e "$MUSTER_CHECKPOINT_DIR/step"; then echo resumed; exit; fi
        busybox mkdir -p /scratch/train; echo 1 >/scratch/train/step; exec busybox sleep 600'
    run "$script" --name train --detach --volume scratch:/scratch --checkpoint-dir /scratch/train --checkpoint-every 1s
    eventually test -e scratch/train/step
    suspend train
    resume train
    muster wait job/train --timeout 3m
    prints resumed muster logs job/train
    refuses 'heckpoint' muster outputs job/train --checkpoint --to stored
    refuses 'would resume and overwrite' muster rerun train
    muster rerun train --checkpoint-dir /scratch/train
    refuses 'write --volume NAME:PATH' run true --volume scratch --checkpoint-dir '$MUSTER_VOLUME_SCRATCH/train'
    refuses 'which is read-only' run true --plan --volume corpus:/data --checkpoint-dir /data/train
    refuses "each other's work" run true --array 2 --volume scratch:/scratch --checkpoint-dir /scratch/train
}

a_writable_volume_may_lie_in_a_read_only_one() {
    refuses 'read-only volume corpus lacks' run true --volume corpus:/data --volume scratch:/data/out
    test ! -e corpus/out
    mkdir corpus/out
    run 'echo nested >/data/out/nested' --volume corpus:/data --volume scratch:/data/out
    prints nested cat scratch/nested
}

a_second_team_gets_no_volume() {
    kubectl create namespace other
    prints 'No member offers' muster volume list --namespace other
    refuses 'no member offers the volume scratch to the namespace other' run true --namespace other --plan --volume scratch
    job_with thief '{"persistentVolumeClaim": {"claimName": "scratch"}}' 'echo stolen >/mnt/runs/file' | kubectl create -n other -f -
    eventually prints 'is no Kubernetes cluster|"scratch" not found' muster why job/thief --namespace other
    kubectl delete job thief --namespace other
    prints written cat scratch/runs/file
}

# Prints the MiB that have been sent in the session's network namespace, where the hub is.
sent_mib() {
    awk 'NR > 2 { bytes += $10 } END { print int(bytes / 1048576) }' /proc/net/dev
}

# sends_at_most MIB WHAT COMMAND...
sends_at_most() {
    local before used
    before=$(sent_mib)
    "${@:3}"
    used=$(($(sent_mib) - before))
    echo "$2: $used MiB were sent"
    ((used <= $1)) || { echo "$2 downloaded too much" >&2 && return 1; }
}

# Each rank of a gang of four writes 8 MiB once, and later checks that it has the shards of all.
# shellcheck disable=SC2016
gang() {
    local script='if test -e out/1/shard-3; then
            test "$(busybox cat out/1/shard-* | busybox wc -c)" = 33554432; echo restored; exit
        fi
        busybox mkdir -p out/1; busybox head -c 8388608 /dev/urandom >"out/1/shard-$JOB_COMPLETION_INDEX"; exec busybox sleep 600'
    mkdir -p project
    touch project/code
    run "$script" --name "$1" --nodes 4 --workdir project --checkpoint-dir out --checkpoint-every 1s --checkpoint-settle 3s "${@:2}"
}

# `muster store` would also show the size of an upload that is still open.
has_stored_all_shards() {
    rm -rf seen
    muster outputs job/first --checkpoint --to seen && [ "$(find seen -name 'shard-*' -size 8192k | wc -l)" = 4 ]
}

store_gang_checkpoint() {
    gang first --detach
    eventually prints '32\.[0-9]+ MiB' muster store
    eventually has_stored_all_shards
    suspend first
}

a_gang_downloads_its_checkpoint_once() {
    sends_at_most 38 'a gang of four' gang second --resume-from first
    prints restored muster logs job/second
    # The copies have the stored times, so no rank seems to have written them.
    [[ $(muster describe job/second) != *'Several pods wrote'* ]]
}

resume_first_gang() {
    resume first
    muster wait job/first --timeout 3m
}

a_restart_downloads_nothing() {
    sends_at_most 4 'a restart' resume_first_gang
    prints restored muster logs job/first
}

# shellcheck disable=SC2016
a_sweep_downloads_its_dataset_once() {
    mkdir rows
    head -c 32M /dev/urandom >rows/file
    muster dataset add rows rows
    sends_at_most 38 'a sweep of four' run 'test -s "$MUSTER_DATASET_ROWS/file"' --sweep seed=1,2,3,4 --data rows
}

write_store_config() {
    echo '{"namespaceMib": 190}' >store.json
}

# The hub has the quota of `store.json`, and its state in the folder `hub`.
# shellcheck disable=SC2016
results_without_room_send_nothing() {
    local noise='busybox head -c 100000000 /dev/urandom'
    kubectl create namespace tight
    mkdir filler
    head -c 100M /dev/urandom >filler/file
    muster dataset add filler filler --namespace tight
    touch before
    refuses "final checkpoint .* was not stored.*the namespace's quota" \
        run "busybox mkdir -p out; $noise >out/weights" --namespace tight --workdir project --checkpoint-dir out
    has_sent_no_pack checkpoint
    refuses "were not stored.*the namespace's quota" run "$noise"' >"$MUSTER_OUTPUT/weights"' --namespace tight --workdir project
    has_sent_no_pack output
    refuses "that --keep names were not stored.*tries again" run "$noise >weights" --namespace tight --workdir project --keep weights
    has_sent_no_pack file
}

has_sent_no_pack() {
    [ -z "$(find hub -path '*/store/tight/*' -newer before -size 8192k)" ] || { echo "the refused $1 sent packs" && false; }
}
