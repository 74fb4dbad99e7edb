# shellcheck shell=bash
# Users who repeat their work in the background, and never try a command twice.
# A round that succeeds adds its name to USER.rounds. One that fails adds its output to the file `failures`.

declare -A USERS

# start_user USER KUBECONFIG WORK: repeats `WORK NAME`, with a new name for each round.
start_user() {
    touch "$1.rounds" failures
    KUBECONFIG=$PWD/$2 repeat_work "$1" "$3" &
    USERS[$1]=$!
}

repeat_work() {
    local round=0
    until [ -e finished ]; do
        round=$((round + 1))
        # As the condition itself, the work would go on after a failed command.
        "$2" "$1-$round" >"$1.out" 2>&1 &
        if wait $!; then
            echo "$1-$round" >>"$1.rounds"
        else
            echo "$(date +%T) $1-$round, while $(cat phase): $(tail -5 "$1.out")" >>failures
        fi
        sleep 0.5
    done
}

# Waits until each user has begun and finished a round. The first one to end may have begun earlier.
users_go_on() {
    local user
    local -A before
    for user in "${!USERS[@]}"; do
        before[$user]=$(wc -l <"$user.rounds")
    done
    for user in "${!USERS[@]}"; do
        eventually has_rounds "$user" $((${before[$user]} + 2))
    done
}

has_rounds() {
    [ "$(wc -l <"$1.rounds")" -ge "$2" ]
}

stop_users() {
    touch finished
    wait "${USERS[@]}"
}

# A create that was carried out twice fails on its name, or leaves two jobs with the same last argument.
give_commands() {
    muster run --gpus 0 --cpus 0.1 --detach -- true "$1"
    muster get jobs
    muster apply -f - <<<"{apiVersion: v1, kind: ConfigMap, metadata: {name: $1}}"
    succeeds_or_is_unknown muster delete configmap "$1"
}

succeeds_or_is_unknown() {
    local said
    said=$("$@" 2>&1) || prints 'outcome is unknown' echo "$said"
}

upload() {
    mkdir -p "sent/$1"
    head -c 1M /dev/urandom >"sent/$1/part"
    muster dataset add "$1" "sent/$1"
}

# chat KEY
chat() {
    prints '"first ' curl -sS -m 60 -H "Authorization: Bearer $1" http://127.0.0.1:7480/v1/chat/completions \
        -d '{"model": "default/chat", "messages": [{"role": "user", "content": "one"}]}'
}

call_with_known_key() {
    chat "$(cat known.key)"
}

# The gateway must ask the hub about a key that it has not seen.
call_with_new_key() {
    local key
    if key=$(muster auth key 2>key.err); then
        chat "$key"
    else
        prints 'outcome is unknown' cat key.err
    fi
}

# each_job_exists_once USER...
each_job_exists_once() {
    kubectl get jobs -o json | jq -r '.items[].spec.template.spec.containers[0] | .command + .args | last' >created
    diff <(sort "${@/%/.rounds}") <(sort created)
}

# each_upload_is_intact USER...
each_upload_is_intact() {
    local name
    while read -r name; do
        muster dataset get "$name" --to "fetched/$name" >/dev/null
    done < <(cat "${@/%/.rounds}")
    diff -r sent fetched
}
