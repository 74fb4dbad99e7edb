# shellcheck shell=bash disable=SC2016,SC2119
# Waits at a full site, and its limits and refusals.
# shellcheck source=e2e/shell/slurm/member.sh
. "$CHECKOUT/e2e/shell/slurm/member.sh"
start_all MinJobAge=2
account add account project
account add user guest account=project
join_site 'interval: 1s, maxWait: 40s, namespaces: {default: {}, hurried: {}, paid: {account: project}}'
set_prices
for team in hurried paid stranger; do kubectl create namespace $team; done

namespaces_have_their_accounts() {
    prints 'account=project' muster run -n paid -- sh -c 'squeue --format account=%a --jobs $MUSTER_SLURM_JOB_ID'
    refuses 'stranger' muster run -n stranger --plan -- true
}

an_expired_account_is_named() {
    eventually account remove user guest account=project
    muster run -n paid --name late --detach -- true
    eventually prints 'Invalid account' muster why -n paid late
    muster run -- true
    account add user guest account=project
    eventually kubectl wait -n paid --for condition=Complete job/late
}

closed_partitions_are_named() {
    fill_site
    muster run --name closed --detach -- true
    eventually slurm_id closed >/dev/null
    scontrol update partition=gpu state=down
    eventually prints 'its partition is down' muster why closed
    prints '^job/closed: Granted' muster why closed
    scancel "$FILLER"
    muster delete job closed
    eventually scontrol delete partition=gpu
    eventually prints 'partition urgent is closed to the account lab' kubectl get cluster campus -o 'jsonpath={.status.conditions[*].message}'
    scontrol create partition=gpu nodes=ALL default=yes maxtime=4:00:00
    timeout 120 muster run -- true
}

the_job_limit_is_respected() {
    account modify user guest set MaxSubmitJobs=3
    muster run --name many --array 8 --detach -- sh -c "$(until_file go)"
    eventually prints 'MaxSubmitJobs' muster why many
    by guest touch "$SHARED/go"
    completes many
    account modify user guest set MaxSubmitJobs=-1
}

a_forgotten_job_keeps_its_result() {
    muster run --name old --detach -- sh -c "echo begun; $(until_file ended)"
    has_begun old
    local id
    id=$(slurm_id old)
    kill_agent
    by guest touch "$SHARED/ended"
    eventually refuses 'Invalid job id' scontrol show job "$id"
    start_agent
    completes old
}

a_full_home_loses_nothing() {
    mount -o remount,"size=$(df --output=used "$SITE/home" | tail -n 1 | tr -d ' ')k" "$SITE/home"
    # The journal's last block has room for some records.
    for number in {1..30}; do muster run --name "squeezed-$number" --gpus 0 --detach -- true >/dev/null; done
    eventually prints 'no room, and the agent waits' cat agent.log
    mount -o remount,size=8g "$SITE/home"
    kill -0 "$AGENT"
    eventually prints '^30$' sh -c 'kubectl get jobs | grep -c "squeezed.* Complete "'
}

waits_are_explained() {
    fill_site
    muster run --name patient --gpus 4 --detach -- true
    eventually prints 'waits: other jobs have the GPUs' muster why patient
    # The earlier stories may have used up this minute's trials.
    eventually prints "queue wait.*by Slurm's estimate" muster run -n hurried --plan -- true
}

waiting_jobs_leave() {
    kubectl annotate namespace hurried muster.sh/wait-cost-per-hour=100
    muster run -n hurried --name priced --detach -- true
    eventually slurm_id priced >/dev/null
    local began=$SECONDS
    join_cloud
    eventually prints 'completed on cloud' kubectl get events -n hurried
    ((SECONDS - began < 35))
    completes patient
    prints 'patient +Job completed on cloud' kubectl get events
    eventually prints '^$' squeue --noheader --user guest
    # Four GPUs for 40 s would have cost two cents.
    prints 'patient +campus +[A-Za-z]+ +[0-9]+ +0.00 ' muster get runs
}

run_stories 'namespaces_have_their_accounts the_job_limit_is_respected an_expired_account_is_named a_forgotten_job_keeps_its_result
    a_full_home_loses_nothing closed_partitions_are_named waits_are_explained waiting_jobs_leave' "$@"
