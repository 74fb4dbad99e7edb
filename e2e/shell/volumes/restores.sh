# shellcheck shell=bash source=/dev/null
# A machine downloads a checkpoint once for a gang, and not at all if it has stored it.
. "$CHECKOUT/e2e/shell/images/common.sh"
. "$CHECKOUT/e2e/shell/volumes/steps.sh"
trap clean_up EXIT
export IMAGE=busybox

start_hub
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
