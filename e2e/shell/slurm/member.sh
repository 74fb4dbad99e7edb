# shellcheck shell=bash disable=SC2034,SC2120
# A hub beside the site of site.sh, and the agents of the sessions in this folder.
# shellcheck source=/dev/null
. "$CHECKOUT/e2e/shell/slurm/site.sh"

STATE=$SHARED/.local/share/muster/agent/campus

# start_all [SETTING]...: the site, and a hub whose only member is simulated and takes no jobs.
start_all() {
    trap show_logs EXIT
    launch_hub
    start_site "$@"
    cordon_simulated_member
}

# start_all_with_route: like start_all, but the compute nodes reach the hub.
start_all_with_route() {
    trap show_logs EXIT
    start_site
    launch_hub --listen 10.77.0.1
    cordon_simulated_member
}

# join_site [SETTINGS]: the guest joins as `campus`, with this `slurm` section in its entry.
join_site() {
    write_entry campus "slurm: {${1-}}, ${2-}"
    read -ra JOIN < <(documented docs/operate/slurm.md 'cluster join' | bash)
    # Without --detach, the agent stays a child of the session.
    unset 'JOIN[-1]'
    JOIN+=(--members-entry "$PWD/campus.yaml" --gpu-sample-interval 2s)
    start_agent
    until_ready campus
}

# AGENT is its process.
start_agent() {
    as guest "${JOIN[@]}" >>agent.log 2>&1 &
    AGENT=$!
}

kill_agent() {
    kill -KILL "$AGENT"
    wait "$AGENT" 2>/dev/null || true
}

# join_cloud: a machine with the site's GPU model at a cloud's price. Its GPUs are simulated.
join_cloud() {
    echo '{name: cloud, location: {provider: aws, region: us-east-1}, priceClass: onDemand,
           nodes: [{count: 2, cpu: 16, memory: 256Gi, gpu: {model: H100, count: 4}}]}' >cloud.yaml
    launch_agent cloud
    until_ready cloud
}

set_prices() {
    kubectl apply -f - <<END
{apiVersion: muster.sh/v1alpha1, kind: PriceBook, metadata: {name: own}, spec: {compute: [
  {provider: onprem, region: campus, gpuModel: H100, onDemand: "0.50", source: test, asOf: "$(date -u +%FT%TZ)"},
  {provider: aws, region: us-east-1, gpuModel: H100, onDemand: "4.00", source: test, asOf: "$(date -u +%FT%TZ)"}]}}
END
}

# fill_site [FLAG]...: another user takes all GPUs. FILLER is that job.
fill_site() {
    FILLER=$(by other sbatch --parsable --output /dev/null --nodes 2 --gres gpu:4 --time 3:00:00 "$@" --wrap 'sleep infinity')
    eventually prints RUNNING squeue --noheader --jobs "$FILLER" --format %T
}

# slurm_id JOB: prints the id under which Slurm has a job now.
slurm_id() {
    squeue --noheader --format '%i %j' | awk -v job="$1." 'index($2, job) == 1 { print $1; found = 1 } END { exit !found }'
}

completes() {
    eventually kubectl wait --for condition=Complete --timeout 2s "${@/#/job/}" >/dev/null
}

show_logs() {
    # shellcheck disable=SC2181
    [ $? != 0 ] || return 0
    tail -n 12 agent.log slurmctld.log "$SITE"/home/guest/.local/share/muster/agent/*/slurm/jobs/*/slurm.out || true
    timeout 5 squeue --states all | tail -n 12 || true
    for job in $(kubectl get jobs --no-headers --request-timeout 5s | awk '$2 != "Complete" { print $1 }' | head -n 3); do
        muster why "$job" || true
        kubectl get events --field-selector "involvedObject.name=$job" || true
    done
}

# until_file FILE: prints shell code that waits for a file in the guest's home.
until_file() {
    echo "until test -e $SHARED/$1; do sleep 0.2; done"
}

# has_begun JOB: its log has the word `begun`.
has_begun() {
    eventually prints begun muster logs "job/$1"
}

# run_stories "STORY..." [CHOSEN]...: calls the chosen functions, or else all.
run_stories() {
    local story chosen=${*:2}
    for story in ${chosen:-$1}; do
        echo "== $story, after $SECONDS s"
        "$story"
    done
}
