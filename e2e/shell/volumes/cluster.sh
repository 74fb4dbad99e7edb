# shellcheck shell=bash source=/dev/null
# Volumes on a real kubelet, and a gang's checkpoint that comes through the dataset volume.
. "$CHECKOUT/e2e/shell/kube/common.sh"
. "$CHECKOUT/e2e/shell/volumes/steps.sh"

write_store_config
muster up --state hub --controllers 1 --simulate 1 --election-timeout-ms 2000 --listen 10.77.1.1 --store-config store.json >hub.log 2>&1 &
export KUBECONFIG=$PWD/hub/kubeconfig
cordon_simulated_member
make_storage
volume 1 state-muster-agent-0
# The claim has another name than the volume.
on 1 kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: lustre}
spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteMany], hostPath: {path: $PWD/scratch}, claimRef: {namespace: default, name: lustre}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: lustre, namespace: default}
spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}, storageClassName: ""}
END
echo "{name: inside, backend: kubernetes, location: {provider: onprem, region: inside}, priceClass: onPrem,
       fence: {address: 'muster-fence.muster-system.svc:7460', image: '$IMAGE'},
       datasetVolume: {hostPath: {path: $PWD/state-muster-agent-0-1/datasets}},
       volumes: {corpus: {hostPath: {path: $PWD/corpus}, readOnly: true, namespaces: [default]},
                 scratch: {persistentVolumeClaim: {claimName: lustre}, namespaces: [default]}}}" >inside.yaml
muster cluster join inside --kubernetes "$IMAGE" --members-entry inside.yaml | on 1 kubectl apply -f - >/dev/null
until_ready inside

export MEMBER=inside IMAGE=$BUSYBOX
volumes_are_read_and_written
checkpoints_stay_on_their_volume
a_second_team_gets_no_volume
# Neither another team nor the volume's own gets more by naming its storage.
for team in other default; do
    job_with direct "{\"hostPath\": {\"path\": \"$PWD/corpus\"}}" true | kubectl create -n $team -f -
    refuses 'storage of the volume corpus' muster wait job/direct --namespace $team --timeout 3m
done
store_gang_checkpoint
a_gang_downloads_its_checkpoint_once
a_sweep_downloads_its_dataset_once
results_without_room_send_nothing
