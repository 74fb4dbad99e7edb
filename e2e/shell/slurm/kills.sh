# shellcheck shell=bash disable=SC2119
# kills.sh KILLS [SEED]: each job runs once, while the agent is killed, slurmctld restarts and the shared folder stalls.
# shellcheck source=e2e/shell/slurm/member.sh
. "$CHECKOUT/e2e/shell/slurm/member.sh"
start_all
join_site 'interval: 1s'
mkdir --mode 777 runs
RANDOM=${2-1}
machines=(login n1 n2)

for kill in $(seq "$1"); do
    size=(--array 1)
    ((kill % 5)) || size=(--nodes 2)
    muster run --name "j$kill" "${size[@]}" --retries 0 --detach -- sh -c \
        "echo \$MUSTER_SLURM_JOB_ID >>$PWD/runs/j$kill-\${MUSTER_RANK:-0}; sleep $((RANDOM % 3)); echo $kill >\$MUSTER_OUTPUT/result" >/dev/null
    stalled=${MOUNTS[${machines[RANDOM % 3]}]}
    ((kill % 7)) || kill -STOP "$stalled"
    # The moment of the kill is the test's input.
    sleep "$((RANDOM % 2)).$((RANDOM % 10))$((RANDOM % 10))"
    kill -KILL "$AGENT"
    kill -CONT "$stalled"
    wait "$AGENT" 2>/dev/null || true
    if ((kill % 25 == 0)); then
        kill -TERM "$CONTROLLER"
        wait "$CONTROLLER" || true
        start_controller
    fi
    start_agent
done

# On a busy machine, few jobs end between two kills.
PATIENCE=$((180 + 3 * $1)) eventually prints "^$1$" sh -c 'kubectl get jobs | grep -c " Complete "'
test "$(find runs -type f | wc -l)" = $(($1 + $1 / 5))
test "$(cat runs/* | wc -l)" = $(($1 + $1 / 5))
for kill in $(seq 1 9 "$1"); do
    muster outputs "j$kill" --to "results/$kill"
    grep -qrx "$kill" "results/$kill"
done
eventually prints '^$' squeue --noheader
echo "$1 jobs ran once in $1 kills; Slurm saw $(sacct --allusers --allocations --noheader | wc -l) submissions"
