# shellcheck shell=bash source=/dev/null disable=SC2016
# Ada's driver submits jobs beside a second team. Arguments select parts; each of them also works alone.
. "$CHECKOUT/e2e/shell/prelude.sh"

# by USER COMMAND...
by() {
    KUBECONFIG=$PWD/$1.config "${@:2}"
}

# in_pod NAME COMMAND...: runs a command with the variables that a pod has saved, as a copy that nothing could stop would.
# KUBECONFIG is still the administrator's.
in_pod() (
    . "./$1.pod"
    "${@:2}"
)

# saving NAME: prints the shell code with which a pod saves its variables for in_pod, and stays.
saving() {
    echo "declare -p \${!MUSTER_HUB_*} MUSTER_JOB >$PWD/$1.draft; mv $PWD/$1.draft $PWD/$1.pod; exec sleep infinity"
}

set_up() {
    write_entry lab 'nodes: [{count: 1, cpu: 32, memory: 64Gi, gpu: {model: NVIDIA-L4, count: 8}}]'
    write_entry closed 'hubAccess: false, nodes: [{count: 1, cpu: 4, memory: 8Gi, gpu: {model: NVIDIA-L4, count: 1}}]'
    echo "members: [$(cat lab.yaml), $(cat closed.yaml)]" >members.yaml
    muster up --state hub --controllers 3 --members members.yaml --port-base 0 --election-timeout-ms 2000 >hub.log 2>&1 &
    export KUBECONFIG=$PWD/hub/kubeconfig
    until_ready lab
    until_ready closed
    muster team add vision --member ada >/dev/null
    muster team add speech --member ada >/dev/null
    muster user add ada -n vision --out ada.config
    muster queue create owner -n speech --gpus 1 --borrow >/dev/null
    muster queue create borrower -n vision --gpus 0 --borrow >/dev/null
    muster queue create trials -n vision --gpus 6 --default >/dev/null
    kubectl -n vision create secret generic given --from-literal A=1
    eventually by ada muster run -d --name search --hub-access --queue borrower --secret given -- bash -ec "
        muster get job trial || muster run -d --name trial -- sleep infinity
        $(saving newest)"
    eventually test -e newest.pod
    cp newest.pod first.pod
}

members() {
    refuses 'closed .*not known to reach the hub' muster run --plan --hub-access --gpus 0 --region closed -- true
    muster run -d --name stuck --hub-access --region closed -- true
    eventually prints 'hubAccess: true' muster why stuck
}

rights() {
    local limit='handles only jobs and their files in the namespace vision'
    refuses "$limit" in_pod first muster run -d -n speech -- true
    refuses "$limit" in_pod first muster get secret given
    refuses "$limit" in_pod first muster auth key
    refuses "$limit" in_pod first muster auth key --list
    # Behind NAT, the agent's address is not in the hub's certificate.
    prints trial in_pod first bash -c 'MUSTER_HUB_URLS=${MUSTER_HUB_URLS//127.0.0.1/localhost} muster get jobs'

    local token
    muster user add ada --token --out token.config
    token=$(by token kubectl config view --raw -o 'jsonpath={.users[0].user.token}')
    refuses 'only the tokens of jobs' in_pod first env "MUSTER_HUB_TOKEN=$token" muster get jobs
}

# manifest NAME [VALUE]: prints a Job with the annotation.
manifest() {
    kubectl create job "$1" --image busybox --dry-run=client -o yaml -- bash -c "$(saving "$1")" |
        kubectl annotate --local -f - -o yaml "muster.sh/hub-access=${2-true}"
}

# At least one of two replicas is a follower, which usually forwards a batch to the leader.
manifests() {
    local number
    for number in 1 2; do
        { manifest "admin-$number"; echo ---; manifest "plain-$number" false; } | muster apply --context "muster-$number" -f -
    done
    eventually test -e admin-1.pod -a -e admin-2.pod
    prints plain-1 in_pod admin-2 muster get jobs
    refuses 'handles only jobs' in_pod admin-1 muster get jobs -n vision
    manifest wrong yes | refuses 'must be true or false' kubectl create -f -
    manifest lent | refuses 'without --as' kubectl create -n vision --as ada -f -
    refuses 'reserved for the hub' in_pod admin-1 muster run -d --secret muster-hub-access-7 -- true
    refuses 'metadata of a Job itself' kubectl run bare --image busybox --annotations muster.sh/hub-access=true
}

secrets() {
    kubectl annotate namespace vision muster.sh/restrict-secrets=true
    kubectl -n vision create secret generic other --from-literal B=2
    in_pod first muster run -d --secret given -- true
    refuses 'which job/search lacks' in_pod first muster run -d --secret other -- true
}

updates() {
    kubectl -n vision label job search seen=yes
    in_pod first muster get jobs
    kubectl -n vision get job trial -o yaml | sed 's/parent: search/parent: other/' | in_pod first muster apply -f -
    prints trial kubectl -n vision get jobs --selector muster.sh/parent=search
    refuses 'cannot be changed' kubectl -n vision annotate job trial muster.sh/hub-access=true
    refuses 'cannot be changed' kubectl -n vision annotate job search muster.sh/hub-access-
}

running_trial() {
    kubectl -n vision get pods --selector job-name=trial --field-selector status.phase=Running -o name | grep .
}

preemption() {
    local trial
    trial=$(eventually running_trial)
    rm newest.pod
    muster run -n speech --queue owner -- true
    eventually test -e newest.pod
    refuses 'has ended with its attempt' in_pod first muster run -d -- true
    in_pod newest muster run -d -- true
    prints "^$trial$" running_trial
}

family() {
    in_pod newest muster run -d --name inner --hub-access -- muster run -d --name leaf -- sleep infinity
    in_pod newest muster wait job/inner
    prints '^search' kubectl -n vision get job leaf -o 'jsonpath={.metadata.labels.muster\.sh/parent}'
    in_pod newest muster cost --by job -o csv | cut -d , -f 1 | prints '^"job"."vision/search"$' cat
    prints 'vision/inner@' muster cost --by run
}

chain() {
    echo 'muster run --hub-access --gpus 0 -- sh "$0"' >again.sh
    refuses 'at most 4 jobs in a chain' in_pod newest sh "$PWD/again.sh"
}

revocation() {
    muster team remove vision --member ada
    eventually refuses '"ada" cannot' in_pod newest muster get jobs
    muster team add vision --member ada >/dev/null
    muster user disable ada
    eventually refuses 'is disabled' in_pod newest muster get jobs
    muster user enable ada
    in_pod newest muster get jobs
    muster user revoke ada
    PATIENCE=5 eventually refuses 'credential was revoked' in_pod newest muster get jobs
}

cancellation() {
    refuses 'would be deleted too' muster run -n vision -d --replace --name search -- true
    muster cancel -n vision --yes search
    refuses 'not found' kubectl -n vision get job trial
    eventually prints '^$' kubectl -n vision get jobs -o name
}

set_up
parts=${*:-members rights manifests secrets updates preemption family chain revocation cancellation}
for part in $parts; do
    echo "== $part, after $SECONDS s"
    "$part"
done
