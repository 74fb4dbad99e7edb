# shellcheck shell=bash disable=SC2016
# A pipeline with an importer, a Secret, a GPU and a loop, from the terminal and from kfp.Client.

export PYTHONDONTWRITEBYTECODE=1 PYTHONWARNINGS=ignore
"$KFP/python" "$CHECKOUT/e2e/kube/kfp/steps.py"
mkdir raw
echo rows >raw/part
kubectl create secret generic hub --from-literal token=hush
copy=(--param 'script=cp "$0" "$1"')

refuses 'no dataset raw' muster plan -f training.yaml "${copy[@]}"
muster dataset add raw raw
prints 'prepare.*200.00 GiB.*train.*report +2 ' muster plan -f training.yaml "${copy[@]}" --step-size prepare=200Gi
refuses 'script.*has no default' muster pipeline run training.yaml
refuses 'items.*must be a list' muster pipeline run training.yaml "${copy[@]}" --param items=3
prints '^No resources' kubectl get pipelineruns,jobs

# A retry repeats only the step that failed.
refuses 'step train has failed: its program exited with code 3' \
    muster pipeline run training.yaml --name first --param 'script=echo sorry; exit 3'
prints '^sorry$' muster logs pipelinerun/first --step train
prints 'prepare +Cached.*train +Succeeded.*2 Succeeded.*digits@1' \
    muster pipeline retry first --name second "${copy[@]}" --model digits=train
kubectl wait pipelinerun/second --for condition=Complete
muster outputs pipelinerun/second --to all
prints $'^hush\nrows$' cat all/Output
muster outputs pipelinerun/second --step prepare --to prepared
prints $'^hush\nrows$' cat prepared/rows
refuses 'several steps are named report' muster logs pipelinerun/second --step report
prints '^item 2$' muster logs pipelinerun/second --step 'for-loop-1[1]/report'
refuses 'name a step of second' muster logs pipelinerun/second --step trian

# A new version of the dataset is new input, and a model can be imported too.
prints 'prepare +Succeeded' muster pipeline run training.yaml "${copy[@]}" --cache tag
prints 'prepare +Cached.*train +Cached' muster pipeline run training.yaml "${copy[@]}" --cache tag
echo more >raw/part
muster dataset add raw raw
prints 'prepare +Succeeded.*train +Succeeded' muster pipeline run training.yaml "${copy[@]}" --cache tag
muster pipeline run training.yaml --name tuned --param 'script=cat "$0"; cp "$0" "$1"' --param source=model://digits
prints $'^hush\nhush\nrows$' muster logs pipelinerun/tuned --step train
refuses 'did not write its artifact model' muster pipeline run training.yaml --param script=true

# A step that no member can take says why.
sed "s/resourceCount: '1'/resourceCount: '64'/" training.yaml >large.yaml
refuses 'train can never start: .*64 GPU' muster plan -f large.yaml "${copy[@]}"
muster pipeline run large.yaml --name large --detach "${copy[@]}"
eventually prints 'Waits: +train: .*64 GPU' muster pipeline show large

# Stopping and deleting a run end its pods.
for run in stopped deleted; do
    muster pipeline run training.yaml --name $run --detach --param "script=$IDLE"
    eventually prints 'train +Running' muster pipeline show $run
done
prints Terminated muster pipeline stop stopped
prints 'train +Stopped.*report +NotRun' muster pipeline show stopped
kubectl delete pipelinerun deleted
eventually prints '^No resources' kubectl get jobs,pods --selector muster.sh/pipeline-run=deleted
prints '^No resources' kubectl get pods --field-selector status.phase=Running

muster user add ada --namespace "$TEAM" --token >ada.kubeconfig
kubectl create rolebinding ada --clusterrole edit --user ada
value() {
    kubectl --kubeconfig ada.kubeconfig config view --raw --minify -o "jsonpath={$1}"
}
value '.clusters[0].cluster.certificate-authority-data' | base64 -d >ca.pem
"$KFP/python" "$CHECKOUT/e2e/kube/kfp/client.py" "$(value '.clusters[0].cluster.server')" ca.pem "$(value '.users[0].user.token')" "$TEAM"
rooted=$(kubectl get pipelineruns -o name | grep -o 'rooted.*')
prints 'Warning: +pipeline_root has no effect' muster pipeline show "$rooted"
prints '^(pipeline-runner ?){3}$' kubectl get jobs --selector "muster.sh/pipeline-run=$rooted" -o 'jsonpath={..serviceAccountName}'

# The hub does nothing for a user that the user could not do.
kubectl annotate namespace "$TEAM" muster.sh/restrict-secrets=true
kubectl create role runner --verb '*' --resource pipelineruns
kubectl create rolebinding runner --role runner --user bo
muster pipeline run training.yaml "${copy[@]}" --dry-run >run.yaml
refuses 'restricted Secret "hub"' kubectl create -f run.yaml --as bo
muster pipeline run training.yaml "${copy[@]}" --model digits=train --dry-run >run.yaml
refuses 'cannot create resource "models"' kubectl create -f run.yaml --as bo
