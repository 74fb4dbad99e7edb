# shellcheck shell=bash disable=SC2016
# The hub's answers on runs: their metrics, their origin, the rights to both, and the code that stays with their results.

# answers PATH CONDITION [FLAG OF KUBECTL]...: the answer meets a condition of jq.
answers() {
    kubectl get --raw "/muster/v1/$1" "${@:3}" >answer.json || return
    jq --exit-status "$2" answer.json >/dev/null || { cat answer.json >&2 && false; }
}
jobs=namespaces/$TEAM/jobs

mkdir project rows large
head -c 2000000 /dev/urandom >project/ballast
head -c 3000000 /dev/urandom >large/part
echo old >rows/part
cat >project/train <<'END'
cd "$MUSTER_OUTPUT"
echo "{\"loss\": 50, \"speed\": $JOB_COMPLETION_INDEX}" >metrics.jsonl
echo "{\"loss\": $lr}" >metrics.json
END
muster dataset add rows rows
muster run --name prepare -- sh -c 'echo first >$MUSTER_OUTPUT/part; echo [] >$MUSTER_OUTPUT/metrics.json'
TOKEN=hidden muster run --name tune --workdir project --data rows --input ready=job/prepare --secret-env TOKEN \
    -e NOTE=plain --sweep lr=NaN,10,9 --parallelism 1 -- sh train

# metrics.json beats a curve, a diverged run is last in both orders, and a bad file is named.
tune=ids=Job/$TEAM/tune
answers "run-history?$tune&sort=loss" '[.rows[] | [.values.lr, .metrics.loss, .metrics.speed]] ==
    [["9", 9, 2], ["10", 10, 1], ["NaN", null, 0]] and all(.rows[]; .durationSeconds > 0 and .cost != "")'
answers "run-history?$tune&sort=-loss&offset=1&limit=1" '[.rows[].index, .next, .total] == [2, 2, 3]'
answers 'run-history?sort=-loss&firstPerJob=true' '[.rows[].index] == [1, null] and
    .warnings == ["job/prepare lacks metrics: metrics.json is not a JSON object"]'
refuses 'at most 10000 rows' answers 'run-history?limit=10001' .
answers "$jobs/tune/provenance" '.command == ["sh", "train"] and .images == [] and .inputs[0].job == "job/prepare" and
    .datasets[0].version == "v1" and ([.. | .isGone?] | any | not) and (tostring | contains("hidden") | not)'
code=$(jq -r .code.digest answer.json)
prints 'Content-Disposition: attachment' kubectl get --raw "/muster/v1/namespaces/$TEAM/trees/$code/file?path=train" -v 8

# An interrupted pod's curves count, and its metrics.json does not.
muster run --name resumed --detach -- sh -c 'cd $MUSTER_OUTPUT; test -e $0 && exit
    echo "{\"loss\": 0}" >metrics.json; echo "{\"loss\": 70}" >metrics.jsonl; touch $0; exec sleep 600' "$PWD/begun"
eventually test -e begun
interrupt resumed
succeeds resumed
answers "run-history?ids=Job/$TEAM/resumed" '[.rows[].metrics] == [{loss: 70}]'

# A job that dies at once has no metrics from the checkpoint that it has inherited.
muster run --name first --checkpoint-dir out -- sh -c 'echo "{\"loss\": 80}" >out/metrics.jsonl'
refuses failed muster run --name heir --checkpoint-dir out --resume-from job/first -- false
answers "run-history?ids=Job/$TEAM/first,Job/$TEAM/heir&sort=name" '[.rows[].metrics] == [{loss: 80}, {}]'
answers "$jobs/heir/provenance" '.inputs[0].job == "job/first"'

# A rerun reads the same outputs, although another job has the name of their writer.
muster run --name prepare --replace -- sh -c 'echo second >$MUSTER_OUTPUT/part'
muster run --name again --input ready=job/prepare --dry-run -- sh -c 'grep first $MUSTER_INPUT_READY/part' |
    kubectl annotate --local -f - muster.sh/rerun-of=tune -o yaml | kubectl create -f -
succeeds again

# Another team sees nothing, and the right to list jobs or to get models shows neither metrics nor commands.
muster model register best --from job/tune --best min:loss
kubectl create rolebinding eve --namespace default --clusterrole admin --user eve
answers run-history '.total == 0 and .metrics == [] and .warnings == []' --as eve
answers "run-history?$tune" '.total == 0' --as eve
for path in "curves?$tune" "$jobs/tune/provenance" "$jobs/nothing/provenance"; do
    refuses Forbidden answers "$path" . --as eve
done
kubectl create -f - <<END
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: lister}
rules: [{apiGroups: [batch], resources: [jobs], verbs: [list]}, {apiGroups: [muster.sh], resources: [models], verbs: [get]}]
END
kubectl create rolebinding eve --role lister --user eve
answers "run-history?$tune&sort=loss" '[.rows[].index] == [0, 1, 2] and .metrics == [] and all(.rows[]; .metrics == {}) and
    (.warnings[0] | contains("pods/log"))' --as eve
answers "namespaces/$TEAM/models/best" '.versions[0].lineage.provenance | .code and .command + .variables == []' --as eve

# The code outlasts its job, a full quota and its outputs, until the model goes.
muster delete job tune --yes
answers "$jobs/tune/provenance" ".code == {digest: \"$code\", isGone: false}"
refuses quota muster dataset add large large
id=$(muster store -o json | jq -r --arg code "$code" '.items[] | select(.name == $code) | .id')
refuses 'in use by model/best, the results of job/tune' muster store remove "$id"
muster outputs tune --remove
refuses 'in use by model/best;' muster store remove "$id"
muster dataset remove rows
prints "Command: +sh train.*NOTE=plain.*Values: +lr=9.Code: +$code.Datasets: +rows v1 .gone" muster model lineage best@1
muster model delete best@1
muster dataset add large large

# An index without metrics.json competes with its curve.
muster run --name mixed --sweep loss=1,5 -- sh -c 'cd $MUSTER_OUTPUT; echo "{\"loss\": $loss}" >metrics.jsonl
    test $loss = 1 || cp metrics.jsonl metrics.json'
prints 'index 0 loss=1 is the best of 2' muster model register mixed --from job/mixed --best min:loss

# The first index of a wide sweep becomes a model, although only the last 32 Runs are kept.
muster dataset remove large
muster run --name wide --sweep seed=1..34 --detach -- sh -c 'echo "{\"loss\": $seed}" >$MUSTER_OUTPUT/metrics.json
    until test $seed = 1 -o -e $0; do sleep 1; done' "$PWD/ended"
eventually prints '^1 33$' kubectl get job wide -o 'jsonpath={.status.succeeded} {.status.active}'
touch ended
succeeds wide
muster model register wide --from job/wide --best min:loss
answers "namespaces/$TEAM/models/wide" '.versions[0].lineage.provenance.values.seed == "1"'
refuses NotFound kubectl get run "$(jq -r '.versions[0].lineage.run' answer.json)"
