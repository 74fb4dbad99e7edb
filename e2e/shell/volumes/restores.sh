# shellcheck shell=bash source=/dev/null
# A machine downloads a checkpoint once for a gang, and not at all if it has stored it. A sweep and the replicas of
# a model share one download too, and results without room send nothing.
. "$CHECKOUT/e2e/shell/images/common.sh"
. "$CHECKOUT/e2e/shell/volumes/steps.sh"
trap clean_up EXIT
export IMAGE=busybox

write_store_config
start_hub --store-config store.json
agent lab 'nodes: [{count: 4, cpu: 4, memory: 8Gi}]'
store_gang_checkpoint
# A kept file that has changed is found out, and only its packs are fetched.
shard=$(find lab/datasets/.incoming -name shard-0)
cp "$shard" intact
printf damage | dd of="$shard" conv=notrunc status=none
sends_at_most 12 'a restart' resume_first_gang
muster outputs job/first --checkpoint --to final
cmp intact "$(find final -name shard-0)"
a_gang_downloads_its_checkpoint_once
a_sweep_downloads_its_dataset_once

mkdir weights
head -c 32M /dev/urandom >weights/model.safetensors
muster model register talk --from weights
start_replicas() {
    muster serve model://talk@1 --name talk --detach --min-replicas 3 --gpus 0 --cpus 0.1 --image "$IMAGE" --command -- sleep 600
    eventually prints '^([^ ]+ ){3}$' kubectl get pods --field-selector status.phase=Running -o 'jsonpath={range .items[*]}{.metadata.name} {end}'
}
sends_at_most 38 'three replicas' start_replicas
results_without_room_send_nothing
