# shellcheck shell=bash disable=SC2016
# The steps that the sessions of all kinds of members share. PLACE has the flags that put a gang on the member under test,
# which has room for two pods of two GPUs. TOOLS is the folder with the components `launchers` and `training` of e2e/kube/build.
PAGE=docs/run/launchers.md

# launch SCRIPT [FLAG]...
launch() {
    muster run "${PLACE[@]}" --nodes 2 --gpus 2 --grace 20s --launcher ${MUSTER_BUG:+--env "MUSTER_BUG=$MUSTER_BUG"} "${@:2}" -- sh -ec "$1"
}

the_remote_shell_reaches_the_jobs_pods_and_nothing_else() {
    local second='second=$(sed -n "2s/ .*//p" "$MUSTER_HOSTFILE")'
    prints 'pod 1 has abc, new and no rank.*code 7.*: number 1 in pod 1' launch "$second"'
        test "$(grep -c " slots=2$" "$MUSTER_HOSTFILE")" = 2
        echo abc | NEW=new "$MUSTER_RSH" -x "$second" "echo pod \$MUSTER_RANK has \$(cat), \$NEW and \${RANK-no} rank"
        ssh -o BatchMode=yes "$second" exit 7 || echo "code $?"
        test "$("$MUSTER_RSH" "$second" head -c 5000000 /dev/zero | wc -c)" = 5000000
        pdsh -w "$(cut -d" " -f1 "$MUSTER_HOSTFILE" | tr "\n" ,)$second" "echo number %n in pod \$MUSTER_RANK"'
    refuses '"127.9.9.9" is no pod of this job' launch '"$MUSTER_RSH" 127.9.9.9 true'
    prints 'has started nothing in the other pods' launch true
}

a_failed_command_gives_its_exit_code() {
    local code=0
    launch 'exit 3' || code=$?
    [ $code = 3 ]
}

# a_late_worker_is_awaited SECONDS
a_late_worker_is_awaited() {
    prints 'late 1' launch '"$MUSTER_RSH" "$(sed -n "2s/ .*//p" "$MUSTER_HOSTFILE")" "echo late \$MUSTER_RANK"' \
        --setup "[ \$MUSTER_RANK = 0 ] || sleep $1"
}

# with_program PROGRAM ENVIRONMENT COMMAND...: runs `muster run ...` where PROGRAM is train.py, in pods with that environment.
with_program() {
    local folder=$PWD/project-$1
    mkdir -p "$folder"
    cp "$CHECKOUT/e2e/shell/launchers/programs/$1.py" "$folder/train.py"
    local settings="export PATH=$TOOLS/$2/bin:\$PATH I_MPI_ROOT=$TOOLS/$2 ${SETTINGS-}"
    env --chdir "$folder" timeout 15m muster run "${PLACE[@]}" --setup "$settings" "${@:5}"
}

# sums PATTERN PROGRAM ENVIRONMENT WORDS: the page's line with these words starts one world.
sums() {
    local line
    echo "== $2 in $3, after $SECONDS s"
    eval "line=($(documented $PAGE "$4"))"
    prints "$1" with_program "$2" "$3" "${line[@]}"
}

each_mpi_starts_one_world() {
    local mpi
    for mpi in openmpi4 openmpi5 mpich impi; do
        sums "rank 3 of 4: sum 10${1-}" mpi_sum "launchers-environments/$mpi" '-- mpirun'
    done
}

deepspeed_starts_one_world() {
    sums 'rank 3 of 4: sum 10' deepspeed_sum training-environment '-- deepspeed'
}

ray_starts_one_cluster() {
    SETTINGS="RAY_USAGE_STATS_ENABLED=0 LD_LIBRARY_PATH=$TOOLS/launchers-environments/ray/lib" \
        sums 'rank 0 of 2: sum 3' ray_sum launchers-environments/ray 'ray start --head'
}

each_pod_finds_its_peers() {
    sums 'rank 3 of 4: sum 10' torch_sum training-environment '-- torchrun'
    sums 'rank 3 of 4: sum 10' accelerate_sum training-environment 'accelerate launch'
    sums 'rank 3 of 4: sum 10' lightning_sum training-environment '--name lightning'
    sums 'rank 1 of 2: sum 3' jax_sum training-environment '--name jax'
}

# a_stop_lets_all_ranks_save MPI: each rank gets one signal, and MPI still works afterwards.
a_stop_lets_all_ranks_save() {
    echo "== a stop under $1, after $SECONDS s"
    with_program mpi_save "launchers-environments/$1" muster run --name "save-$1" --detach --nodes 2 --gpus 2 --launcher \
        --workdir . --checkpoint-dir saves --checkpoint-marker 'done' --grace 60s -- mpirun python train.py
    eventually prints 'training.*training.*training.*training' muster logs "job/save-$1"
    kubectl patch job "save-$1" --patch '{"spec": {"suspend": true}}'
    eventually prints '^$' kubectl get pods --selector "job-name=save-$1" --field-selector status.phase=Running -o name
    kubectl patch job "save-$1" --patch '{"spec": {"suspend": false}}'
    muster wait "job/save-$1" --timeout 3m
    prints 'resumed from 4 signals' muster logs "job/save-$1"
}
