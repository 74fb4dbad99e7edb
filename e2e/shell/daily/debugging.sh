# shellcheck shell=bash disable=SC2016,SC2034
# Failed jobs are opened again, and stay as they were.

mkdir -p project/src
cat >project/train <<'END'
mkdir -p out/1
echo "weights $lr" >out/1/done
echo "batch $lr" >batch
echo "dump $lr" >"$MUSTER_OUTPUT/dump"
test "$lr" != 2
END
FLAGS=(--gpus 2 --cpus 0.1 --workdir project)
refuses failed muster run --name tune --sweep lr=1,2 --setup 'export FROM=setup' -e NOTE=plain \
    --checkpoint-dir out --checkpoint-marker 'done' --checkpoint-settle 1s -- sh train

status=0
muster debug tune --name shell >said <<'END' || status=$?
echo "$JOB_COMPLETION_INDEX $lr $NOTE $FROM $CUDA_VISIBLE_DEVICES"
cat out/1/done batch .muster/outputs/dump
echo spoiled >out/1/done
exit 7
END
test $status = 7
prints '^1 2 plain setup [^,]+,[^,]+.weights 2.batch 2.dump 2$' cat said
has_no_running_pod shell
muster outputs tune --checkpoint
prints '^weights 2$' cat tune-checkpoint/1/1/done
refuses 'cannot be interactive' muster rerun shell

echo fix >project/src/patch
prints 'rate 1 gpus \[\].fix.weights 1.batch 1' muster debug tune:0 --gpus 0 --workdir project -- \
    sh -c 'echo "rate {lr} gpus [$CUDA_VISIBLE_DEVICES]"; cat src/patch out/1/done batch'
refuses 'no index 2' muster debug tune:2

# A resumed job is repeated only while its source is the same. The code outlives the job.
muster run --name tuned --checkpoint-dir out --resume-from job/tune -- cat out/1/done
prints 'weights 1' muster rerun tuned
muster delete job tune
refuses 'takes the present one' muster rerun tuned
muster outputs tune --code
cmp project/train tune-code/train
muster outputs "$(muster describe job/tuned | sed -n 's/^  Code: *//p')" --code
diff --recursive project code

# The ranks that are stopped do not hide the exit code of the one that has failed.
status=0
muster run --name ranks --nodes 2 -- sh -c 'test $RANK = 0 && touch $0 && exec sleep 600
    until test -e $0; do sleep 0.1; done; exit 4' "$PWD/begun" || status=$?
test $status = 4

# A gang from a manifest becomes one pod with the files of the rank that failed.
muster apply -f - <<'END'
apiVersion: batch/v1
kind: Job
metadata:
  name: gang
  annotations: {muster.sh/workdir: project, muster.sh/keep: changed, muster.sh/outputs: "true"}
spec:
  completionMode: Indexed
  completions: 2
  parallelism: 2
  backoffLimit: 0
  template:
    metadata: {labels: {app: board, study: gangs}}
    spec:
      restartPolicy: Never
      containers:
      - name: trainer
        image: busybox
        workingDir: src
        command: [sh, -c]
        args: ['echo rank $JOB_COMPLETION_INDEX >trace; exit $JOB_COMPLETION_INDEX']
END
refuses failed muster wait gang
kubectl create service clusterip board --tcp 6006
prints 'fix.rank 1' muster debug gang --name rank -- cat patch trace

# No Service sends requests to the shell.
prints '^gangs$' kubectl get job rank -o 'jsonpath={.spec.template.metadata.labels.app}{.spec.template.metadata.labels.study}'
