# shellcheck shell=bash disable=SC2016,SC2119
# A site's administrators and its other users have the last word.
# shellcheck source=e2e/shell/slurm/member.sh
. "$CHECKOUT/e2e/shell/slurm/member.sh"
start_all
join_site 'interval: 1s'
set_prices

# sleeper NAME [FLAG]...
sleeper() {
    muster run --name "$1" --grace 1s --detach "${@:2}" -- sh -c 'echo begun; sleep 600'
}

all_run() {
    eventually prints '^Running Running$' kubectl get pods --selector "job-name=$1" \
        --field-selector status.phase=Running -o 'jsonpath={.items[*].status.phase}'
}

# fails_after JOB SUBMISSIONS
fails_after() {
    eventually kubectl wait --for condition=Failed --timeout 2s "job/$1"
    prints 'cancelled outside Muster' muster why "$1"
    test "$(squeue --states all --format %j | grep -c "^$1\.")" = "$2"
}

free_gpus_are() {
    eventually prints "^$1\$" kubectl get cluster campus -o 'jsonpath={.status.capacity[0].free}'
}

cancellations_count() {
    sleeper gang --nodes 2 --retries 1 --checkpoint-dir saved
    all_run gang
    scancel "$(slurm_id gang)"
    eventually prints '^1$' kubectl get job gang -o 'jsonpath={.status.failed}'
    all_run gang
    scancel --signal KILL "$(slurm_id gang)"
    fails_after gang 2
    sleeper step --nodes 2
    all_run step
    scancel "$(slurm_id step).0"
    fails_after step 1
}

a_full_site_looks_full() {
    fill_site --gres gpu:3
    free_gpus_are 2
    prints 'campus .* 6/8 ' kubectl get cluster campus
    # The wait is only assumed until the agent has Slurm's next estimate.
    prints "partition gpu, (assumed since other users hold the GPUs|by Slurm's estimate)" muster run --gpus 4 --plan -- true
    sleeper waiting --nodes 2 --gpus 4
    eventually prints 'other jobs have the GPUs' muster why waiting
    scancel "$(slurm_id waiting)"
    fails_after waiting 1
    scancel "$FILLER"
    free_gpus_are 8
}

no_job_is_preempted_for_another_user() {
    local low rival
    muster queue create team --gpus 99 >/dev/null
    kubectl create -f - <<<'{apiVersion: kueue.x-k8s.io/v1beta2, kind: WorkloadPriorityClass, metadata: {name: high}, value: 9}'
    sleeper low --queue team --nodes 2 --gpus 4
    all_run low
    low=$(slurm_id low)
    local high=(muster run --name high --queue team --priority high --gpus 4)
    eventually refuses 'once preempted jobs have ended' "${high[@]}" --plan -- true
    rival=$(by other sbatch --parsable --output /dev/null --gres gpu:4 --wrap 'sleep 600')
    eventually refuses "another user's job" "${high[@]}" --plan -- true
    "${high[@]}" --detach -- true
    eventually prints "another user's job" muster why high
    prints RUNNING squeue --jobs "$low" --format %T
    scancel "$rival"
    completes high
    muster delete job low
}

a_lowered_time_limit_strands_no_job() {
    fill_site
    muster run --name open --detach -- sh -c 'squeue --format limit=%l --jobs $MUSTER_SLURM_JOB_ID'
    muster run --name long --time 3h --detach -- true
    eventually slurm_id open
    eventually slurm_id long
    scontrol update partition=gpu maxtime=1:00:00
    scancel "$FILLER"
    completes open
    prints limit=1:00:00 muster logs job/open
    eventually prints 'Slurm ends jobs after 1h' muster why long
    scontrol update partition=gpu maxtime=4:00:00
    completes long
}

run_stories 'cancellations_count a_full_site_looks_full no_job_is_preempted_for_another_user a_lowered_time_limit_strands_no_job' "$@"
