# shellcheck shell=bash source=/dev/null
# A job that only stores its outputs has neither GPUs nor quota, and is not Complete before they are stored.
. "$CHECKOUT/e2e/shell/images/common.sh"
trap clean_up EXIT

# start JOB SCRIPT [FLAG]...: the job takes all GPUs of the member and of its queue.
start() {
    muster run --detach --name "$1" --queue main --gpus 2 --cpus 0.1 --grace 1s "${@:3}" -- sh -ec "$2"
}

is_unfinished() {
    [ "$(kubectl get job "$1" -o 'jsonpath={.status.completionTime}{.status.succeeded}')" = '' ]
}

# shellcheck disable=SC2016
RESULT='echo result >"$MUSTER_OUTPUT/file"'
start_hub
agent lab 'nodes: [{count: 1, cpu: 4, memory: 8Gi, gpu: {model: NVIDIA-L4, count: 2}}]'
muster queue create main --gpus 2
muster chaos store-outage lab --for 10m

start first "$RESULT"
start second "echo started; until test -e $PWD/go; do sleep 0.1; done; $RESULT"
eventually prints started muster logs job/second
is_unfinished first
prints 'lab is storing its files' muster why job/first

# The second job keeps the GPUs for its own upload, because that of the first one is still open.
touch go
start third true
SECONDS=0
eventually eval '((SECONDS > 4))'
refuses 'has not|Waiting|waits|no pod' muster logs job/third
muster chaos abort --all
for job in first second third; do
    muster wait "job/$job" --timeout 3m
done
muster outputs job/first --to stored
prints result cat stored/file
prints 'GPU hours waited for files' muster cost

# A member that is lost during the upload takes the outputs with it, so the job must run again.
muster chaos store-outage lab --for 10m
start lost "$RESULT"
eventually prints 'Its GPUs are free' muster describe job/lost
kill -KILL "$AGENT"
eventually muster cluster declare-lost lab --yes
is_unfinished lost
agent spare 'nodes: [{count: 1, cpu: 4, memory: 8Gi, gpu: {model: NVIDIA-L4, count: 2}}]'
muster wait job/lost --timeout 3m
muster outputs job/lost --to again
prints result cat again/file
