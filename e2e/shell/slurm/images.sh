# shellcheck shell=bash disable=SC2016,SC2119
# Images from a real registry, through Apptainer from conda-forge.
# shellcheck source=e2e/shell/images/common.sh
. "$CHECKOUT/e2e/shell/images/common.sh"
# shellcheck source=e2e/shell/slurm/member.sh
. "$CHECKOUT/e2e/shell/slurm/member.sh"
# The guest cannot reach a cache in the home folder of root, and Apptainer remembers the path of its installation.
exec 4<"$SLURM_CACHE/apptainer"
[[ $SLURM_CACHE != ~root/* ]] || mount -t tmpfs -o mode=755 none ~root
mkdir -p "$SLURM_CACHE/apptainer"
mount --no-canonicalize --bind /proc/$$/fd/4 "$SLURM_CACHE/apptainer"
# Distributions let every user open this device.
mknod --mode 666 fuse c 10 229
mount --bind fuse /dev/fuse
start_registry
registry=$!
start_all_with_route
join_site "interval: 2s, setup: ['export PATH=\$PATH:$SLURM_CACHE/apptainer/bin']" "hubAccess: true, images: {certificates: $PWD/site.pem}"
create_login "$REGISTRY"

private() {
    muster run --pull-secret login --require-image --image "$REGISTRY/$1" "${@:2}"
}

private base:2 --nodes 2 --env 'TEXT=a $(b) "c"' --output seen -- sh -c \
    'echo $(cat /version) "$TEXT" $CUDA_VISIBLE_DEVICES $(ls /usr/bin/sbatch 2>/dev/null) >$MUSTER_OUTPUT/line'
prints '^old a \$\(b\) "c" [0-3].old a \$\(b\) "c" [0-3]$' cat seen/*/line
# Another tag of the same digest needs no second pull.
pulled=$(ls -i "$STATE"/slurm/images/*.sif)
prints old private base:latest --name newest -- cat /version
has_digest newest base:latest
test "$(ls -i "$STATE"/slurm/images/*.sif)" = "$pulled"
muster run -- test -e /usr/bin/sbatch
prints 'job.batch/driver' private base:2 --name driver --hub-access -- muster get jobs -o name
# The start scripts of NVIDIA's images write into the root. The next job sees nothing of that.
prints new private base:2 -- sh -c 'echo new >/version && mkdir /made && cat /version'

private base:2 --name saver --checkpoint-dir /var/saved --signal USR1 --gpus 4 --secret-env LOGIN --detach -- sh -c \
    'cat /var/saved/state && exit; trap "echo resumed >/var/saved/state; exit" USR1; echo begun; while :; do sleep 0.2; done'
has_begun saver
prints "old $LOGIN" muster exec job/saver -- sh -c 'echo $(cat /version) $LOGIN'
fill_site --partition urgent --account owners
scancel "$FILLER"
completes saver
prints resumed muster logs job/saver

muster run --name thief --image "$REGISTRY/base:2" --detach -- true
eventually prints 'denies access' muster why thief
kubectl delete job thief

# A new agent has only its disk to go by. The site has also switched overlays off.
kill "$registry"
kill_agent
settings=$SLURM_CACHE/apptainer/etc/apptainer/apptainer.conf
sed 's/^enable overlay.*/enable overlay = no/' "$settings" >apptainer.conf
mount --bind apptainer.conf "$settings"
for node in n1 n2; do on "$node" mount --bind "$PWD/apptainer.conf" "$settings"; done
start_agent
prints old private base:2 -- cat /version
eventually prints 'starts from its last pull' kubectl get events
eventually prints 'is read-only' kubectl get events
muster run --name late-thief --image "$REGISTRY/base:2" --detach -- true
eventually prints 'cannot pull image' muster why late-thief
