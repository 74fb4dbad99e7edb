//! Models and InferenceServices on process members, as two teams use them from a shell.

use muster_e2e::tools::{Tool, or_skip};

use crate::sandbox;

const START: &str = r#"
. "$CHECKOUT/e2e/shell/manual/reader.sh"
says() { local words=$1 output; shift; output=$("$@" 2>&1) && grep -E -- "$words" <<< "$output" || { echo "$output"; exit 1; }; }
refused() { local words=$1 output; shift; ! output=$("$@" 2>&1) && grep -E -- "$words" <<< "$output" || { echo "$output"; exit 1; }; }
# Registers a version whose file has this text.
register() { mkdir -p files; echo "$1" > files/weights; muster model register iris --from files; }
muster up --controllers 1
"#;

fn run(script: &str) {
    let Some([kubectl]) = or_skip([Tool::Kubectl134]).filter(|_| sandbox::is_available()) else { return };
    sandbox::run(&format!("{START}{script}\nexit 0"), &[("kubectl", &*kubectl)])
        .unwrap_or_else(|output| panic!("{output}"));
}

#[test]
fn versions_keep_their_lineage_and_only_promoters_move_aliases() {
    run(r#"
muster team add vision --namespace cv --member ada --admin carl
muster team add speech --namespace nlp --admin eve
for user in ada carl eve; do muster user add $user --namespace cv > $user; done
export KUBECONFIG=ada
mkdir data code
echo one > data/part
echo 'cp $MUSTER_DATASET_FLOWERS/part $MUSTER_OUTPUT/weights; echo {\"loss\": 0.25} > $MUSTER_OUTPUT/metrics.json' > code/train
muster dataset add flowers data
muster run --name train --image trainer:7 --workdir code --data flowers -- sh train
echo newer > data/part
muster dataset add flowers data
says iris@1 muster model register iris --from job/train
says iris@1 muster model register iris --from job/train
muster outputs job/train --remove
kubectl delete job train
for fact in job/train loss=0.25 trainer:7 'flowers v1' 'User.*ada' 'Code.*sha256:'; do says "$fact" muster model lineage iris@1; done
says iris@2 register two

refused 'cannot promote' muster model promote iris 1 --alias production
refused 'not allow' kubectl patch model iris --type merge -p '{"status": {"aliases": {"production": 2}}}'
refused immutable muster dataset add iris.v1 data
refused immutable muster dataset remove iris.v1
refused 'cannot get' muster model lineage iris --kubeconfig eve
says 'no models' muster model list -A --kubeconfig eve
refused 'no model iris' muster run -n nlp --kubeconfig eve --model iris@1 -- true
MUSTER_JOB=cv/train MUSTER_EPOCH=1 refused attempt register three

export KUBECONFIG=carl
muster model promote iris 1 --alias production
says '^one' muster run --model iris@production:/mnt/models -- sh -c '! touch /mnt/models/x && cat /mnt/models/weights'
refused 'names version 1' muster model promote iris 2 --alias production --expect 2
muster model promote iris 2 --alias production
says '^two' muster run --model iris@production -- sh -c 'cat $MUSTER_MODEL_IRIS/weights'
refused 'alias production' muster model delete iris@2
says 'from version 2 to 1' muster model rollback iris --alias production
refused 'no version before' muster model rollback iris --alias production
says 'rollback +2 +1 +carl' muster model history iris
wait_for 'muster audit -n cv -o json | grep "production: from version 2 to version 1"'
says production=1 kubectl get models
muster model get iris@production --to copy
says one cat copy/weights
"#);
}

#[test]
fn whatif_replays_a_deleted_job_that_read_a_model_on_any_gpu() {
    run(r#"
register one
muster run --name score --gpus 8 --model iris@1 -- true
sites=$(kubectl get clusters -o name | sed 's|.*/|--remove-cluster=|')
replays() {
    muster whatif $sites --add-cluster H200:8 -o json > report
    jq -e --argjson notes "$1" '[.scenarios[].total.jobs] == [1, 1] and (.notes | map(select(test("replayed"))) | length) == $notes' report || { cat report; exit 1; }
}
replays 0
kubectl delete job score
replays 0
muster model delete iris
replays 1
"#);
}

#[test]
fn a_deployment_keeps_the_version_that_its_alias_had() {
    run(r#"
register one
register two
muster model promote iris 1 --alias production
kubectl apply -f - <<'END'
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 0
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}, annotations: {muster.sh/models: iris@production}}
    spec: {containers: [{name: main, image: busybox, command: [sh, -c, 'exec tail -f $MUSTER_MODEL_IRIS/weights']}]}
END
muster model promote iris 2 --alias production
refused deployment/web muster model delete iris@1
kubectl scale deployment web --replicas 1
wait_for 'kubectl logs -l app=web | grep -x one'
"#);
}

#[test]
fn a_broken_version_leaves_the_old_one_serving_and_a_canary_gets_its_share() {
    run(r#"
register one
register broken
register three
cat > service.yaml <<'END'
apiVersion: serving.kserve.io/v1beta1
kind: InferenceService
metadata: {name: iris, annotations: {muster.sh/public: "true"}}
spec:
  predictor:
    storageUri: model://iris@production
    containers:
    - name: kserve-container
      image: python
      command: [sh, -c, 'cd /mnt/models; grep -q broken weights && exec tail -f weights; exec python3 -m http.server $PORT']
END
muster team add strict --namespace strict --member ada --pod-security restricted
refused PodSecurity kubectl apply -n strict -f service.yaml
kubectl apply -f service.yaml
wait_for 'kubectl get isvc iris -o yaml | grep "iris@production does not exist"'
muster model promote iris 1 --alias production
kubectl wait isvc/iris --for condition=Ready --timeout 60s
url=$(kubectl get isvc iris -o 'jsonpath={.status.url}')
answers() { curl -sS "$url/weights?[1-60]" | sort -u | xargs; }
wait_for '[ "$(answers)" = one ]'

muster model promote iris 2 --alias production
wait_for 'kubectl logs -l component=predictor | grep -x broken'
says '^one$' answers
says 'False +iris@1' kubectl get isvc
refused 'in use by pods' muster model delete iris@1
muster model rollback iris --alias production
kubectl wait isvc/iris --for condition=Ready --timeout 60s

kubectl patch isvc iris --type merge -p '{"spec": {"predictor": {"canaryTrafficPercent": 0}}}'
muster model promote iris 3 --alias production
kubectl wait isvc/iris --for 'jsonpath={.status.canaryTrafficPercent}=0' --timeout 60s
kubectl wait isvc/iris --for condition=Ready --timeout 60s
says '^one$' answers
kubectl patch isvc iris --type merge -p '{"spec": {"predictor": {"canaryTrafficPercent": 30}}}'
wait_for '[ "$(answers)" = "one three" ]'
kubectl patch isvc iris --type merge -p '{"spec": {"predictor": {"canaryTrafficPercent": null}}}'
kubectl wait isvc/iris --for 'jsonpath={.status.model}=iris@3' --timeout 60s
wait_for '[ "$(answers)" = three ]'

kubectl delete isvc iris
muster model delete iris@production
wait_for muster model delete iris
"#);
}
