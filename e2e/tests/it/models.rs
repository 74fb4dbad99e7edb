//! Models and InferenceServices on process members, as two teams use them from a shell.

use muster_e2e::tools::{Tool, or_skip};

use crate::sandbox;

const START: &str = r#"
. "$CHECKOUT/e2e/tests/it/manual/prelude.sh"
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
for fact in job/train loss=0.25 trainer:7 'flowers v1' 'User.*ada' 'folder.*sha256:'; do says "$fact" muster model lineage iris@1; done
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
