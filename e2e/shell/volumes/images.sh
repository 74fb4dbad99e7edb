# shellcheck shell=bash source=/dev/null
# Volumes on a machine that runs only images, where a second team cannot see their folders.
. "$CHECKOUT/e2e/shell/images/common.sh"
. "$CHECKOUT/e2e/shell/volumes/steps.sh"
trap clean_up EXIT

start_registry
start_hub
export MEMBER=box IMAGE=$REGISTRY/base:1
kubectl get secret login -o 'jsonpath={.data.\.dockerconfigjson}' | base64 --decode >logins.json
make_storage
agent box "nodes: [{count: 1, cpu: 4, memory: 8Gi}], images: {certificates: $PWD/site.pem, logins: $PWD/logins.json}, $(folders_as_volumes)"
volumes_are_read_and_written
prints 'default +yes' muster volume list
a_writable_volume_may_lie_in_a_read_only_one
checkpoints_stay_on_their_volume
a_second_team_gets_no_volume
prints hidden run "test -e $PWD/scratch/runs || echo hidden" --namespace other
store_gang_checkpoint
a_restart_downloads_nothing
