# shellcheck shell=bash source=/dev/null
# Volumes on a plain machine, beside a member that has none.
. "$CHECKOUT/e2e/shell/images/common.sh"
. "$CHECKOUT/e2e/shell/volumes/steps.sh"
trap clean_up EXIT
export MEMBER=lab IMAGE=busybox
NODES='nodes: [{count: 1, cpu: 4, memory: 8Gi}]'

start_hub
make_storage
agent bare "$NODES"
agent lab "$NODES, $(folders_as_volumes)"
volumes_are_read_and_written
prints 'bare +- +no +lacks the volume corpus' run true --plan --volume corpus
prints 'only file permissions' muster volume list
a_writable_volume_may_lie_in_a_read_only_one
checkpoints_stay_on_their_volume
a_second_team_gets_no_volume

prints 'Read-only file system' run "(echo dog >$PWD/corpus/label) || true" --volume corpus:/data

# A request for a volume is never lost in silence.
job_with typo '{"persistentVolumeClaim": {"claimName": "scrach"}}' true >typo.json
prints 'lacks the volume scrach' bash -c 'muster plan -f typo.json || true'
jq '.metadata.annotations = {"muster.sh/checkpoint-dir": "/mnt/runs/1"}' typo.json >loose.json
refuses 'lies on the unknown claim scrach' muster plan -f loose.json
jq '.spec.template.metadata.annotations = {"muster.sh/volumes": "corpus"}' typo.json >misplaced.json
refuses 'has no effect there; move it to metadata.annotations' kubectl create -f misplaced.json
kubectl create cronjob nightly --image busybox --schedule @daily --dry-run=client -o json |
    jq '.metadata.annotations = {"muster.sh/volumes": "corpus"}' >misplaced.json
refuses 'move it to spec.jobTemplate.metadata.annotations' kubectl create -f misplaced.json
kubectl create deployment server --image busybox --dry-run=client -o json -- sh -c 'cat /data/label; exec sleep 600' |
    jq '.spec.template.metadata.annotations = {"muster.sh/volumes": "corpus:/data"}' | kubectl create -f -
eventually prints cat kubectl logs deployment/server
kubectl delete deployment server

# A link in a volume does not bring another folder into a pod.
mv scratch/runs scratch/moved
ln -s /etc scratch/runs
job_with link '{"persistentVolumeClaim": {"claimName": "scratch"}}' true | kubectl create -f -
refuses 'leads out of its volume' muster wait job/link --timeout 3m

# A pod waits for storage that is not mounted.
mv corpus away
run true --name patient --detach --volume corpus
eventually prints 'is no folder on the member' muster why job/patient
mv away corpus
muster wait job/patient --timeout 3m

# A job never has to guess which of two storages has its files.
mkdir second
agent twin "$NODES, volumes: {scratch: {path: $PWD/second, namespaces: [default]}}"
eventually refuses 'both offer a writable volume scratch' run true --plan --volume scratch

# The manual's page.
kubectl create namespace vision
mount -t tmpfs lustre /mnt
mkdir -p /mnt/lustre/{imagenet/{train,val},scratch/vision} page
agent berlin "nodes: [{count: 1, cpu: 4, memory: 8Gi, gpu: {model: NVIDIA-L4, count: 1}}], volumes: {imagenet: {path: /mnt/lustre/imagenet, readOnly: true, namespaces: [vision]},
    scratch: {path: /mnt/lustre/scratch/vision, namespaces: [vision]}}"
cd page || exit
echo 'import os, sys; os.mkdir(sys.argv[2])' >train.py
prints $'train\nval\n/mnt/lustre/scratch/vision' bash -ec "$(documented docs/run/volumes.md 'volume list')"
bash -ec "$(documented docs/run/volumes.md 'train.py')"
test -d /mnt/lustre/scratch/vision/run-7
