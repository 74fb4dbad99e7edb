# shellcheck shell=bash disable=SC2016
# Results meet a quota of 16 MiB, a hub that is away, and a member that is gone.

join box 'nodes: [{count: 1, cpu: "4", memory: 8Gi}]'
# noise MIB FILE: a command that writes bytes which share no pack with others.
noise() {
    echo "head -c $(($1 << 20)) /dev/urandom >$2"
}
fill() {
    mkdir -p data
    eval "$(noise "$1" data/rows)"
    muster dataset add filler data
}

# Changed files give way, and every reader says so.
muster run --name loose -- sh -c "$(noise 9 model.bin)"
fill 9
prints 'dropped: model.bin .9 MiB' muster wait loose
refuses 'dropped: model.bin' muster outputs loose
refuses 'dropped: model.bin' muster model register loose --from job/loose
refuses 'has dropped model.bin' muster run --input job/loose:. -- true

# What does not fit is named, and takes no small file along.
prints 'dropped: large .9 MiB.*quota' muster run --name mixed --output mixed -- sh -c "$(noise 9 large); echo 1 >small"
test -e mixed/small -a ! -e mixed/large
prints 'dropped: huge .100 GiB' muster run -- truncate -s 100G huge

# Named files and a final checkpoint wait on the member, and the job is no success until they are stored.
refuses 'that --keep names were not stored.*tries again' muster run --name named --keep '*.bin' -- sh -c "$(noise 8 a.bin)"
refuses 'give --yes' muster delete job named
muster delete job named --yes
refuses 'final checkpoint .* was not stored.*tries again' muster run --name train --checkpoint-dir out -- sh -c "$(noise 7 out/w)"
refuses 'not all of its outputs are stored' muster wait train
muster dataset remove filler
eventually muster wait train
eventually muster outputs named --to named
muster outputs train --to train
test -s named/a.bin -a -s train/out/w

# Neither gives way.
refuses quota fill 6
muster outputs named --remove
muster outputs train --to again
muster outputs train --remove
# Nor does a final checkpoint that was stored at once.
muster run --name timely --checkpoint-dir out -- sh -c "$(noise 9 out/w)"
refuses quota fill 9
muster outputs timely --remove

# A training ends while its member is cut off.
muster run --name cut --checkpoint-dir out --checkpoint-settle 1s --detach -- \
    sh -c "echo early >out/w; until test -e $PWD/go; do sleep 0.2; done; echo final >out/w; echo 1 >beside; echo finished"
eventually muster outputs cut --checkpoint
muster chaos partition box --for 5m
kubectl wait --for condition=Ready=False cluster/box --timeout 2m
eventually prints "unknown +$TEAM/cut" muster queue
touch go
eventually compgen -G "$HUB_STATE/box/outputs/*-checkpoint/w"
muster chaos abort --all
eventually muster wait cut
muster outputs cut --to cut
prints '^final.1$' cat cut/out/w cut/beside

# Nothing leaves a member if a dataset forbids the store's region.
kubectl apply -f - <<END
apiVersion: muster.sh/v1alpha1
kind: Dataset
metadata: {name: patients}
spec: {version: v1, size: 1Mi, allowedRegions: [onprem/box], replicas: [{provider: onprem, region: box}]}
END
prints 'allowedRegions' muster run --name private --data patients -- sh -c 'echo rows >copy'
refuses 'has no outputs' muster outputs private

# A member fetches a dataset again after something has changed its copy.
fill 1
muster run --data filler -- true
touch "$HUB_STATE/box/datasets/$TEAM/filler/$(kubectl get dataset filler -o 'jsonpath={.spec.version}')/added-later"
eventually refuses . ls "$HUB_STATE/box/datasets/$TEAM"/filler/*/added-later
muster run --data filler -- sh -c 'test -s $MUSTER_DATASET_FILLER/rows'

# The log of a success outlives its member.
muster run --name quiet -- sh -c 'echo one; echo two'
muster cluster remove box --yes
prints '^one.two$' muster logs job/quiet
prints '^two$' muster logs job/quiet --tail 1 --follow
