# shellcheck shell=bash
# Warnings show a script's escape codes as text, and a game day passes on a hub that requires queues.
# shellcheck source=/dev/null
. "$CHECKOUT/e2e/shell/prelude.sh"

launch_hub
member=$(eventually kubectl get clusters -o 'jsonpath={.items[0].metadata.name}')
until_ready "$member"

mkdir work
for option in comment=X job-name=X gres=gpu:X:1 export=X export=X=1 dependency=afterok:X time=X; do
    printf '#!/bin/sh\n#SBATCH --%s\ntrue\n' "${option/X/$'a\e[7m\ab'}" >work/job.sh
    (cd work && muster sbatch job.sh) >>said 2>&1 || true
done
touch $'\e[7m.env'
(cd work && muster sbatch --env-file $'../\e[7m.env' --wrap true) >>said 2>&1
grep -F '^[[7m.env has no variables' said
refuses '^0$' grep -c '[[:cntrl:]]' said

kubectl delete jobs --all
muster apply -f - <<END
apiVersion: muster.sh/v1alpha1
kind: SchedulingPolicy
metadata: {name: default}
spec: {jobsWithoutQueue: Refuse}
---
apiVersion: muster.sh/v1alpha1
kind: GameDay
metadata: {name: drill}
spec:
  faults:
  - {kind: partition, for: 3s, targets: {members: {names: [$member]}}}
END
for name in muster-gameday-probe muster-canary-000000000000; do
    refuses 'requires a queue' kubectl create job "$name" --image busybox -- true
done
prints Passed muster gameday run drill --plan-hash "$(muster gameday plan drill -o json | jq -r .planHash)" --wait
