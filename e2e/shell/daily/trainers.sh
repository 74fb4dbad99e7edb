# shellcheck shell=bash
# Real trainers, each behind a script and stopped at random moments, end as they do uninterrupted in one local folder.
# TRAINERS has words such as hf_trainer:2, a program and its number of pods. An argument selects one program.

TRAINERS=${TRAINERS:-$(echo {hf_trainer,lightning_fit,distributed,accelerate_fsdp,deepspeed_zero}:{1,2} orbax_manager:1 orbax_manager_sharded:2)}

cp "$CHECKOUT"/e2e/shell/daily/trainers/*.py examples/checkpoints
VARIABLES=(JAX_PLATFORMS=cpu HF_HUB_OFFLINE=1 DS_ACCELERATOR=cpu ACCELERATE_USE_CPU=1)
# OpenBLAS's settings change the weights' last bits. The oracle inherits them from this machine, and a Pod does not.
for variable in "${!OPENBLAS_@}"; do VARIABLES+=("$variable=${!variable}"); done
STOPS=${STOPS:-3}
FLAGS=("${FLAGS[@]/#3s/10s}")
for variable in "${VARIABLES[@]}"; do FLAGS+=(-e "$variable"); done

# digest FOLDER: lists the files below `out`, and the hashes of the final and of the best weights.
# Orbax gives the files in `d` random names.
#
# Lightning's files of the first epoch may stay. A job's first checkpoint can date from before the first last.ckpt,
# because nothing shows yet that the program writes one. Lightning then starts anew and ignores the files that it finds,
# as it does in one folder after a crash at that moment.
digest() {
    local varying=(-path '*/d/*' -o -name 'epoch=0-step=*.ckpt' -o -name 'recent-epoch=0.ckpt')
    (cd "$1/out" && find . -type f ! \( "${varying[@]}" \) | LC_ALL=C sort && sha256sum final/*.safetensors)
}

# oracle FOLDER PROGRAM RANKS IS_GANG: runs all ranks on this machine, in one folder.
oracle() {
    local rank ranks=() variables=("${VARIABLES[@]}" OMP_NUM_THREADS=1 "PATH=$TOOLS:/bin")
    (($4 == 0)) || variables+=(WORLD_SIZE="$3" MUSTER_WORLD_SIZE="$3" LOCAL_RANK=0 LOCAL_WORLD_SIZE=1 MASTER_ADDR=127.0.0.1 MASTER_PORT=29611)
    cp -r examples/checkpoints "$1"
    mkdir "$1/out"
    for ((rank = 0; rank < $3; rank++)); do
        env -C "$1" "${variables[@]}" RANK="$rank" NODE_RANK="$rank" python "$2.py" >"$1/$rank.log" 2>&1 &
        ranks+=($!)
    done
    for rank in "${ranks[@]}"; do
        wait "$rank" || { tail -n 40 "$1"/*.log && false; }
    done
}

# ticks JOB: prints the number of steps and saves of the job's running first rank.
ticks() {
    local pod
    pod=$(kubectl get pods -l "job-name=$1" --field-selector status.phase=Running -o name | grep -v -- "$1-1-")
    muster logs "$pod" | grep -c '^tick'
}

has_ticked() {
    (($(ticks "$1") > $2))
}

# compare TRAINER
compare() {
    trainer=$1 program=${1%:*} pods=${1#*:} name=${1//[_:]/-}
    launcher=torchrun gang=(--nodes "$pods")
    if [[ $trainer =~ ^(hf_trainer|lightning_fit|orbax_manager):1 ]]; then launcher=python gang=(); fi
    # Lightning and JAX need no launcher.
    [[ ! $program =~ ^(lightning|orbax) ]] || launcher=python

    oracle "$name-oracle" "$program" "$pods" "${#gang[@]}"

    printf '%s paced.py %s.py\necho finished\n' "$launcher" "$program" >examples/checkpoints/paced.sh
    muster run --name "$name" "${gang[@]}" --workdir examples/checkpoints --checkpoint-dir out --detach -- sh paced.sh
    for ((stop = 0; stop < STOPS; stop++)); do
        moment=$((25 + RANDOM % 25))
        echo "$trainer: a stop after $moment ticks"
        eventually has_ticked "$name" "$moment"
        interrupt "$name"
    done
    muster wait "$name" --timeout 10m
    (($(muster events "job/$name" | grep -c Resuming) > 0))
    muster outputs "$name" --to "$name"
    diff <(digest "$name-oracle") <(digest "$name")
    echo "$trainer: equal after $SECONDS s"
}

# One failure must not hide the others. A function in a condition would ignore its errors, so it runs in the background.
failed=()
for trainer in $TRAINERS; do
    [[ $trainer == "${1-}"* ]] || continue
    compare "$trainer" &
    wait $! || { failed+=("$trainer") && describe; }
    kubectl delete jobs --all
done
test "${#failed[@]}" = 0
