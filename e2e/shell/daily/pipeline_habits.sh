# shellcheck shell=bash disable=SC2016
# Pipelines with the habits of Kubeflow's users meet changing data, a quota of 16 MiB, a stop and a deadline.

join_with_kfp lab
python3 "$CHECKOUT/e2e/kube/kfp/habits.py"
muster pipeline run flaky.yaml --name flaky --detach --param "script=! mkdir $PWD/tried"
for name in paths guarded limited; do
    muster pipeline run $name.yaml --name $name --detach
done

# A run keeps its versions and artifacts.
mkdir raw base
echo monday >raw/part
echo base >base/weights
muster dataset add raw raw
muster model register base --from base
head -c 9000000 /dev/urandom >noise
muster pipeline run weekly.yaml --name weekly --detach --param "script=cd $PWD; $IDLE; cp noise \$0"
eventually prints 'shell-2 +Running' muster pipeline show weekly
head -c 9000000 /dev/urandom >raw/filler
muster dataset add filler raw
rm raw/filler
echo tuesday >raw/part
muster dataset add raw raw
split=$(muster store | awk '/outputs.*weekly-shell/ { print $1 }')
refuses 'in use by .*pipelinerun/weekly' muster store remove "$split"
refuses 'running pipeline' kubectl delete dataset raw
refuses 'in use by .*weekly' muster model delete base@1

# Outputs that wait for room say so, and the run goes on once there is some.
muster wait pipelinerun/weekly >followed 2>&1 &
follower=$!
touch over
eventually prints 'Waits: +shell-2: its program has ended.*quota' muster pipeline show weekly
eventually grep quota followed
muster store remove --with-owners "$(muster store | awk '/dataset.filler/ { print $1 }')"

# Exit handlers run after a stop, and after the deadline. The TTL takes only the Jobs.
eventually prints 'shell-2 +Running' muster pipeline show guarded
prints Terminated muster pipeline stop guarded
prints 'told: FAILED .*its run was stopped' muster logs pipelinerun/guarded --step notify
refuses 'passed its deadline of 5s' muster wait pipelinerun/limited
eventually prints '^No resources' kubectl get jobs --selector muster.sh/pipeline-run=limited
prints 'shell-2 +Stopped.*shell +NotRun.*notify +Succeeded' muster pipeline show limited

# Artifacts arrive with a suffix and from a custom path, and no step sees what another has changed in its inputs.
muster wait pipelinerun/paths
muster outputs pipelinerun/paths --to returned
prints '^weights$' cat returned/Output*
step=$(kubectl get jobs -o name | grep paths-check)
muster rerun "${step#*/}"
prints 'save +Cached.*pickled@1' muster pipeline retry paths --model pickled=save --model indexed=save:rows
prints weightsrawindex muster run --model pickled@1 --model indexed@1 -- \
    sh -c 'cat $MUSTER_MODEL_PICKLED/model.pkl $MUSTER_MODEL_INDEXED/part $MUSTER_MODEL_INDEXED/rows.index'

prints 'shell +Succeeded.* 1 retry' muster wait pipelinerun/flaky
wait $follower
prints $'^monday\nbase\nsplit$' muster logs pipelinerun/weekly --step evaluate
muster store remove "$split"
kubectl delete dataset raw

# A folder that nobody uses gives way to an upload, and the older one that a run has returned does not.
for name in first second; do
    head -c 5000000 /dev/urandom >raw/filler
    muster dataset add $name raw
    kubectl delete dataset $name
done
prints 'folder +pipelinerun/paths' muster store
muster outputs pipelinerun/paths --to again
