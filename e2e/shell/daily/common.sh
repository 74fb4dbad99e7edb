# shellcheck shell=bash
# Bash reads this before each session, which then has a namespace of its own.
#
# CHECKOUT and HUB_STATE are folders, and KFP has a Python with the SDK of Kubeflow Pipelines.
# With real members, REGION names the one under test, IMAGE has the programs in
# TOOLS, pods reach this machine at ADDRESS, and SITE has the certificates of their package mirror.
# LOGIN is USER:PASSWORD for the image's registry.
# CLUSTER_KUBECONFIG works in the network of the process KUBELET.
unset BASH_ENV
# shellcheck source=/dev/null
. "$CHECKOUT/e2e/shell/prelude.sh"

describe() {
    kubectl get pods,events
    kubectl logs --selector job-name --all-containers --ignore-errors --tail 20 || true
}
trap '[ $? = 0 ] || describe; kubectl delete namespace "$TEAM" --wait=false' EXIT

export XDG_CACHE_HOME=${XDG_CACHE_HOME:-$HOME/.cache}
export HOME=$PWD KUBECONFIG=$PWD/kubeconfig PATH=$PWD/bin:$PATH DO_NOT_TRACK=true
TEAM=team-$$
kubectl create namespace "$TEAM"
kubectl config set-context --current --namespace "$TEAM"
cp -r "$CHECKOUT/examples" .

# Flags that each new job gets.
FLAGS=(--gpus 0 --cpus 0.1 --grace 3s)
[ -z "${TOOLS-}" ] || FLAGS+=(--image "$IMAGE" -e "PATH=$TOOLS:/bin" -e OMP_NUM_THREADS=1 -e DO_NOT_TRACK=true)
if [ -n "${LOGIN-}" ]; then
    create_login "${IMAGE%%/*}"
    FLAGS+=(--pull-secret login)
fi

muster() {
    case $1 in
    run | notebook) command muster "$1" ${REGION:+--region "$REGION"} "${FLAGS[@]}" "${@:2}" ;;
    *) command muster "$@" ;;
    esac
}

# OpenSSH ignores HOME, so these programs are told their configuration.
mkdir .ssh
touch .ssh/config
for program in ssh scp sftp; do
    printf '#!/bin/sh\nexec %s -F %s "$@"\n' "$(command -v $program)" "$HOME/.ssh/config" >bin/$program
    chmod +x bin/$program
done

# recipe PAGE WORDS: runs the manual's block that has these words. FLAGS has the image, and the members with real programs
# have no GPUs. recipe_flags.sh runs the same blocks with their GPUs.
recipe() {
    local block
    block=$(documented "$1" "$2") || return
    eval "${block//--gpus 1 --image IMAGE/}"
}

# within JOB SCRIPT
within() {
    muster exec "job/$1" -- sh -c "$2"
}

# succeeds JOB: waits for its end.
succeeds() {
    muster wait "$1" --timeout "${PATIENCE:-180}s" || { echo "failed: wait $1" >&2 && false; }
}

# interrupt JOB: stops its pods, and lets it start again.
interrupt() {
    kubectl patch job "$1" --patch '{"spec": {"suspend": true}}'
    eventually has_no_running_pod "$1"
    kubectl patch job "$1" --patch '{"spec": {"suspend": false}}'
}

has_no_running_pod() {
    test -z "$(kubectl get pods --selector "job-name=$1" --field-selector status.phase=Running -o name)"
}

# join NAME [FIELDS]: starts a process member, on which the following jobs run. It ends with the session.
join() {
    REGION=$1
    write_entry "$1" "${2-}"
    join_entry "$1"
}

# join_entry NAME: starts the member of NAME.yaml. Its state is in the hub's folder, where the test looks for pods to end.
join_entry() {
    kubectl create --raw /muster/v1/jointokens -f - <<<"{\"name\": \"$1\", \"ttlSeconds\": 60}" >token.json
    MUSTER_JOIN_TOKEN=$(field token <token.json) bin/muster agent --name "$1" --state "$HUB_STATE/$1" \
        --members-entry "$1.yaml" --join "$(field url <token.json)" --ca-pin "$(field caPin <token.json)" \
        --gpu-sample-interval 1s >"$1.log" 2>&1 &
    until_ready "$1"
}

cordon_all() {
    kubectl get clusters -o name | xargs -n 1 basename | xargs -n 1 muster cluster cordon
}

# Lets steps run with the SDK in KFP, on a member of their own. Their `pip install` then needs no index.
join_with_kfp() {
    export PATH=$PATH:$KFP PYTHONDONTWRITEBYTECODE=1 PYTHONWARNINGS=ignore
    ln -s "$KFP/../../kfp" bin/python3
    local packages
    packages=$(echo "$KFP"/../lib/python3*/site-packages)
    cordon_all
    join "$1" "nodes: [{count: 1, cpu: '2', memory: 8Gi}], env: {PYTHONPATH: '$packages', PIP_NO_INDEX: '1'}"
}

# commit_all FOLDER: makes it a git repository without changes.
commit_all() {
    git -C "$1" init --quiet
    git -C "$1" add .
    git -C "$1" -c user.name=Ada -c user.email=ada@example.org commit --quiet --message Work
}

# field NAME: prints a field of the JSON on standard input.
field() {
    python3 -c 'import json, sys; print(json.load(sys.stdin)[sys.argv[1]])' "$1"
}

# A program that lasts until the session creates its file.
export IDLE='until test -e over; do sleep 0.2; done'

# Lets the fine-tuning example run without a network, on a tiny model and the packages in TOOLS.
shrink_fine_tuning() {
    "$TOOLS/python" "$CHECKOUT/e2e/shell/daily/tiny_model.py" examples/fine-tune/tiny
    FLAGS+=(-e MODEL=tiny -e HF_HUB_OFFLINE=1 -e UV_NO_SYNC=1 -e "UV_PROJECT_ENVIRONMENT=${TOOLS%/bin}")
}
