# shellcheck shell=bash disable=SC2120
# What the sessions in this folder share. They run as root, in an empty folder and a network of their own.
# shellcheck source=e2e/shell/prelude.sh
. "$CHECKOUT/e2e/shell/prelude.sh"

HERE=$CHECKOUT/e2e/shell/images
export PYTHONDONTWRITEBYTECODE=1 REGISTRY=localhost:5443 LOGIN=ops:pass/word:1

# Starts Debian's registry with TLS and a password, and fills it.
start_registry() {
    local options=(-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2)
    # Python trusts an authority only if it states its key's usage.
    openssl req -x509 "${options[@]}" -subj /CN=site -keyout site.key -out site.pem -addext keyUsage=keyCertSign 2>/dev/null
    openssl req -x509 "${options[@]}" -subj /CN=registry -keyout registry.key -out registry.pem -CA site.pem -CAkey site.key \
        -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:false 2>/dev/null
    # containerd would expect no TLS at localhost.
    mkdir -p "hosts/$REGISTRY"
    printf '[host."https://%s"]\nca = "%s"\n' "$REGISTRY" "$PWD/site.pem" >"hosts/$REGISTRY/hosts.toml"
    htpasswd -Bbn "${LOGIN%%:*}" "${LOGIN#*:}" >passwords
    cat >registry.yaml <<END
version: 0.1
log: {level: error}
storage: {filesystem: {rootdirectory: $PWD/registry}}
auth: {htpasswd: {realm: site, path: $PWD/passwords}}
http: {addr: "127.0.0.1:${REGISTRY#*:}", tls: {certificate: $PWD/registry.pem, key: $PWD/registry.key}}
END
    docker-registry serve registry.yaml >registry.log 2>&1 &
    eventually curl --silent --cacert site.pem --output /dev/null "https://$REGISTRY/v2/"
    python3 "$HERE/images.py" "$@"
}

# start_hub [FLAG]...: a hub whose only member is simulated and takes no jobs.
start_hub() {
    launch_hub "$@"
    cordon_simulated_member
    create_login "$REGISTRY"
}

# agent NAME FIELDS [PREFIX]...: starts a member with the state NAME, by way of the command PREFIX. AGENT is its process.
agent() {
    write_entry "$1" "$2"
    launch_agent "$1" "${@:3}"
    # shellcheck disable=SC2034
    AGENT=$!
    until_ready "$1"
}

# has_digest JOB NAME:TAG: the hub knows the digest that the registry has for that tag.
has_digest() {
    local link=registry/docker/registry/v2/repositories/${2%:*}/_manifests/tags/${2#*:}/current/link
    eventually prints "digests.:..$(<"$link")..,.name.:.$REGISTRY/$2" kubectl get --raw "/muster/v1/namespaces/default/jobs/$1/provenance"
}

# containerd_pull SOCKET IMAGE...
containerd_pull() {
    for image in "${@:2}"; do
        ctr --address "$1" --namespace k8s.io images pull --user "$LOGIN" --hosts-dir hosts "$REGISTRY/$image" >/dev/null
    done
}

# Lets the user 4321 run this build, which may lie in the home folder of root.
share_executable() {
    chmod 755 . bin
    cp --remove-destination "$(readlink -f bin/muster)" bin/muster
}

# delegate UID CONTROLLER...: creates cgroups of version 1 for that user. CGROUPS lists them.
CGROUPS=()
delegate() {
    local controller own
    for controller in "${@:2}"; do
        own=$(awk -F: -v name="$controller" '$2 ~ "(^|,|=)" name "(,|$)" || ($2 == "" && name == "unified") { print $3 }' /proc/self/cgroup)
        CGROUPS+=("$(mktemp -d "/sys/fs/cgroup/$controller$own/muster-test-XXXXXX")")
        chown -R "$1" "${CGROUPS[-1]}"
    done
}

# in_cgroups COMMAND...
in_cgroups() {
    for cgroup in "${CGROUPS[@]}"; do echo 0 >"$cgroup/cgroup.procs"; done
    exec "$@"
}

# Ends everything in the session's PID namespace, so that its cgroups can go.
clean_up() {
    [ $? = 0 ] || { tail -n 15 ./*.log; kubectl get pods,events --all-namespaces --request-timeout 5s | tail -n 60; } || true
    [ $$ = 1 ] || return 0
    mapfile -t -O "${#CGROUPS[@]}" CGROUPS < <(cat ./*/pods/*/spec.json 2>/dev/null | grep -o '/sys/fs/cgroup/[^"]*' || true)
    kill -KILL -1 || true
    for cgroup in "${CGROUPS[@]}"; do
        timeout 20 sh -c "while test -e '$cgroup'; do find '$cgroup' -depth -type d -delete 2>/dev/null; done" || true
    done
}
