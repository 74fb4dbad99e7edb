# shellcheck shell=bash disable=SC2016
# Runs are listed with their origin, compared and repeated.

mkdir project rows
cat >project/train <<'END'
echo "first code, index $JOB_COMPLETION_INDEX, rate $1, $NOTE $TOKEN $(cat "$MUSTER_DATASET_ROWS/part")"
printf '{"step": 1, "train/loss": 9}\n{"step": 2, "train/loss": %s}\n' "$1" >"$MUSTER_OUTPUT/metrics.jsonl"
test "$1" != 3 && test -z "$WORLD_SIZE"
END
commit_all project
echo old >rows/part
muster dataset add rows rows
TOKEN=hidden refuses failed muster run --name tune --label study=a --workdir project --data rows -e NOTE=plain \
    --secret-env TOKEN --sweep lr=2,1,3 --sweep 'cell==A1' -- sh train '{lr}'
prints "Command: +sh train '.lr.'.*NOTE=plain.*Commit: +$(git -C project rev-parse HEAD) .unchanged.*rows v1" \
    muster describe job/tune

# The local code, the dataset and the environment have moved on. A replaced version stays while a job reads it.
muster run --name reader --data rows --detach -- sh -c "$IDLE"
sed -i s/first/second/ project/train
echo new >rows/part
muster dataset add rows rows
prints '^tune:1.tune:0.tune:2.reader$' muster history --sort loss -o name
prints '^tune:2$' muster history --sort max:train/loss --limit 1 -o name
prints 'first code, index 1, rate 1, plain hidden old' muster rerun tune:1 --name same --output same
grep -rq 'loss": 1}' same
TOKEN=other prints 'second code, .* rate 0.5, changed other new' muster rerun tune:1 --name fixed --workdir project \
    --sweep lr=0.5 -e NOTE=changed --secret-env TOKEN --data rows --label study=b
prints 'with uncommitted changes' muster describe job/fixed
muster outputs tune --code
git -C project show HEAD:train | cmp - tune-code/train
refuses 'not empty' muster outputs tune --code --to project

prints '^fixed:0$' muster history --label study=b -o name
prints 'train/loss.fixed:0 .* lr=0.5 +0.5' muster history --sort loss
prints "values.cell,values.lr,metrics.train/loss.*,'=A1,0.5,0.5" muster history -o csv
prints 'total: 6' muster history -o yaml
refuses 'choose one of train/loss' muster history --sort accuracy
prints 'JOB.*fixed .*same .*tune ' muster curves tune:2 same:1 fixed --sort loss
prints '^job,index.tune,2.same,1$' uniq <(muster curves tune:2 same -o csv | cut -d , -f 1,2)
refuses 'no curves' muster curves tune:7

muster outputs tune:1 --to one
prints '^1_' ls one
muster model register same --from job/same
prints 'Metrics: +train/loss=1' muster model lineage same@1
muster model delete same@1
refuses 'indexes failed: 2' muster rerun tune:2 --name repeated
muster outputs repeated --remove

refuses 'no index 3' muster rerun tune:3
refuses 'muster debug' muster rerun tune -it
refuses 'cannot replace' muster rerun tune --name tune --replace
refuses 'does not exist' muster rerun nothing
muster user add stranger --namespace default --token >stranger.yaml
for verb in 'rerun tune' 'debug tune' 'outputs tune --code'; do
    # shellcheck disable=SC2086
    refuses '[Ff]orbidden' muster $verb --kubeconfig stranger.yaml -n "$TEAM"
done
muster user add colleague --namespace "$TEAM" --token >colleague.yaml
kubectl create rolebinding colleague --clusterrole admin --user colleague
prints 'secret values that muster-admin gave' muster rerun tune --dry-run --kubeconfig colleague.yaml

# The same files from a later commit leave an applied Job as it is.
muster run --name applied --nodes 2 --workdir project --dry-run -- sh -c 'echo "$RANK of $PET_NNODES"' >job.yaml
muster apply -f job.yaml
commit_all project
prints unchanged muster apply -f job.yaml
prints unchanged muster apply -f job.yaml --dry-run
prints "Commit: +$(git -C project rev-parse HEAD~)" muster describe job/applied
prints '2 of 3' muster rerun applied --nodes 3
refuses 'is a gang' muster rerun applied:1

# Kubernetes would fill in the old value, whatever the sweep sets.
kubectl create job plain --image busybox -- echo 'rate $(LR)'
refuses 'would keep its old value' muster rerun plain --sweep LR=1,2
prints 'rate 2' muster rerun plain --sweep LR=1,2 -- echo 'rate {LR}'

muster sbatch --name batch --chdir project --array 4,6 --wrap 'echo "task $SLURM_ARRAY_TASK_ID $NOTE"'
prints 'task 6 again' muster rerun batch:1 -e NOTE=again
prints "Command: +/bin/sh -c '#!/bin/sh.*echo .task" muster describe job/batch
refuses 'muster sbatch' muster rerun batch --gpus 2

muster cancel reader
kubectl delete secrets --all
muster dataset remove rows
muster outputs tune --remove
muster outputs same --remove
code=$(kubectl get job tune -o 'jsonpath={.metadata.annotations.muster\.sh/workdir}')
kubectl delete --raw "/muster/v1/namespaces/$TEAM/trees/$code"
refuses 'gone:.*its code, which came from the commit.*dataset rows .v1.*--secret-env' muster rerun tune
refuses 'is gone' muster outputs tune --code --to late
