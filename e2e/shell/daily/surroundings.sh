# shellcheck shell=bash disable=SC2016
# A program finds what it would on a machine of its own.

# On a busy cluster, the upload after a stop takes longer than the usual grace period.
FLAGS=("${FLAGS[@]/#3s/10s}")
mkdir project data
echo rows >data/part

# The working folder has one path in all pods, so a path in a checkpoint stays valid.
muster run --name moved --workdir project --checkpoint-dir out --checkpoint-marker at --detach -- \
    sh -c 'test -e out/1/at && exec test "$(cat out/1/at)" = "$PWD"; mkdir out/1; echo $PWD >out/1/at; echo ready; sleep 600'
eventually prints ready muster logs job/moved
interrupt moved
succeeds moved

# Shared memory is more than a container's 64 MiB, and neither it nor TMPDIR is shared with the pod next door.
muster run --name first --detach -- sh -c "touch /dev/shm/$TEAM \$TMPDIR/$TEAM; echo ready; $IDLE"
eventually prints ready muster logs job/first
muster run --memory 512Mi -- sh -c "head -c 100000000 /dev/zero >/dev/shm/large && test ! -e /dev/shm/$TEAM -a ! -e \$TMPDIR/$TEAM"
test ! -e "/dev/shm/$TEAM"
muster cancel first

muster run -- sh -c 'test -n "$USER" && touch "$HOME/.muster-test-$$" && rm "$HOME/.muster-test-$$"'

# A command gets the variables of the setup script.
muster run --name entered --setup 'export FROM=setup PATH=/own:$PATH' --detach -- sh -c "echo ready; $IDLE"
eventually prints ready muster logs job/entered
prints '^setup /own:' within entered 'echo $FROM $PATH'
refuses 'nothing: No such file' muster exec job/entered -- nothing
muster cancel entered

# Words that look like options reach the program as they are.
prints '<--> <--help> <-n> <\$\(A\)>' muster run -- sh -c 'for word; do printf "<%s> " "$word"; done' sh -- --help -n '$(A)'

# No job can change a dataset, or the next one would read other data.
muster dataset add rows data
muster run --name vandal --data rows -- sh -c '! echo other >$MUSTER_DATASET_ROWS/part && ! touch $MUSTER_DATASET_ROWS/new'
prints rows muster run --data rows -- sh -c 'cat $MUSTER_DATASET_ROWS/part'

# Launchers find their variables, and W&B has one run for all pods of a job.
prints 'rank 1 of node 1' muster run --nodes 2 -- sh -c 'echo rank $RANK of node $NODE_RANK'
prints 'allow [0-9a-z-]{8}' muster run --workdir project --checkpoint-dir out -- sh -c 'echo $WANDB_RESUME $WANDB_RUN_ID'
if [ -z "${REGION-}" ]; then
    prints 'processes 2, no local rank' command muster run --gpus 2 -- sh -c 'echo processes $PET_NPROC_PER_NODE, ${LOCAL_RANK-no} local rank'
    prints 'node 1, no local rank' command muster run --gpus 2 --nodes 2 -- sh -c 'echo node $NODE_RANK, ${LOCAL_RANK-no} local rank'
fi
