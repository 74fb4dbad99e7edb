# shellcheck shell=bash source=/dev/null
# Installs a hub by the manual's commands. Then each of its machines is stopped, filled and cut off while users work.

. "$CHECKOUT/e2e/shell/prelude.sh"
. "$CHECKOUT/e2e/shell/outages/machines.sh"
. "$CHECKOUT/e2e/shell/outages/users.sh"
trap '[ $? = 0 ] || tail -n 20 ./*.log failures' EXIT
umask 022

step() {
    documented docs/operate/packages.md "$1"
}

phase() {
    echo "$1" >phase
    echo "$(date +%T) $1"
}

# No systemd runs here, so HAProxy is started directly.
start_balancer() {
    local commands
    commands=$(step haproxy.cfg)
    on balancer "${commands%systemctl restart haproxy}
        haproxy -f /etc/haproxy/haproxy.cfg &
        echo \$! >/run/haproxy.pid"
}

install_hub() {
    printf '127.0.0.1 localhost\n10.0.0.10 hub.example.com\n' >/etc/hosts
    start_balancer
    # Five machines share this one's cores, so the default timeout would cause elections of its own.
    on a "$(step 'muster install' | sed 's/"dataDir"/"electionTimeoutMs": 2000, &/')"
    export KUBECONFIG=$PWD/hub/kubeconfig
    on b "$(eval "$(step 'replicas add b')")"
    eventually has_voters 2
    on c "$(eval "$(step 'replicas add c')")"
    eventually has_voters 3
    on a "$(step '"join": true')"
    eval "$(step 'muster user add')" >/dev/null
    on gpu-1 "$(step 'cluster join')"
    until_ready gpu-1
}

serve_model() {
    muster user add gateway-1 --out gateway.kubeconfig
    kubectl create clusterrolebinding gateway-1 --clusterrole muster:gateway --user gateway-1
    muster gateway --name gateway-1 --kubeconfig gateway.kubeconfig --tunnel-listen 10.0.0.100:7481 >gateway.log 2>&1 &
    mkdir weights
    echo {} >weights/config.json
    echo first >weights/model.safetensors
    muster model register chat --from weights
    muster serve model://chat@1 --gpus 0 --cpus 0.1 --min-replicas 1 --env LOADING=/absent --image python:3 \
        --command -- python3 /usr/local/sbin/small_model.py
    muster auth key >known.key
    eventually call_with_known_key
}

has_voters() {
    muster replicas -o json | jq -e --argjson count "$1" \
        '.change == null and ([.replicas[] | select(.role == "leader" or .role == "follower")] | length) == $count' >/dev/null
}

# prepare MACHINE: waits for a whole hub. The machines a and c then fail as leaders, and b as a follower.
prepare() {
    phase "the hub recovers"
    eventually has_voters 3
    eventually muster replicas transfer-leader "${1/b/a}"
}

# has_handed_over COUNT: leaders have given way for lack of room so many times.
has_handed_over() {
    [ "$(cat {a,b,c}.log | grep -c 'handing over, because this replica has no room')" = "$1" ]
}

is_led_by() {
    muster replicas -o json | jq -r .leader | grep -qx "$1"
}

# has_all_files ADDRESS
has_all_files() {
    kubectl --server "https://$1:7440" get --raw /muster/v1/replica/backlog | jq -e '.trees == 0' >/dev/null
}

# kubectl knows only the shared address. It may fail until HAProxy has noticed a failure, but not afterwards.
kubectl_works() {
    local name=seen-$SECONDS watcher pod
    pod=$(eventually kubectl get pods -l serving.kserve.io/inferenceservice=chat -o name)
    eventually kubectl exec "$pod" -- true
    kubectl get configmaps --watch -o name >watched &
    watcher=$!
    eventually grep -q configmap/listed watched
    kubectl create configmap "$name"
    eventually grep -q "$name" watched
    kill "$watcher"
    prints typed kubectl exec -i "$pod" -- cat <<<typed
}

stop_each() {
    local -A signals=([a]=KILL [b]=KILL [c]=TERM)
    for machine in a b c; do
        prepare $machine
        phase "$machine is stopped"
        stop_unit $machine muster-controller "${signals[$machine]}"
        users_go_on
        kubectl_works
        start_replica $machine
    done
}

# Only a hands over. The turn of c comes within ten minutes, so c has to lead without room.
fill_each() {
    for machine in a b c; do
        prepare $machine
        phase "$machine has no room for files"
        shrink_disk $machine
        [ $machine != a ] || eventually is_led_by '[bc]'
        users_go_on
        users_go_on
        has_handed_over 1

        phase "$machine has no room for its log"
        eventually stops_when_filled $machine
        users_go_on
        kubectl_works
        free_disk $machine
        start_replica $machine
    done
}

# A replica can free a little room by itself, so the disk is filled again at each try.
stops_when_filled() {
    fill_disk "$1"
    has_ended "$1" muster-controller
}

cut_off_each() {
    for machine in a b c; do
        prepare $machine
        phase "$machine is cut off"
        cut_off $machine
        users_go_on
        kubectl_works
        reconnect $machine
    done
}

stop_balancer() {
    prepare a
    phase "the shared address is away"
    stop_unit balancer haproxy KILL
    users_go_on
    start_balancer
}

install_package
create_switch
create_machine a 10.0.0.1
create_machine b 10.0.0.2
create_machine c 10.0.0.3
create_machine balancer 10.0.0.10
create_machine gpu-1 10.0.0.20
phase "the hub is installed"
install_hub
serve_model
kubectl create configmap listed

# HAProxy hides many failures from its clients, so some users have the first machine as their server.
cp ada.kubeconfig direct.kubeconfig
sed -i '/server"\?:/s/hub.example.com/10.0.0.1/' direct.kubeconfig
start_user commands ada.kubeconfig give_commands
start_user direct-commands direct.kubeconfig give_commands
start_user uploads ada.kubeconfig upload
start_user direct-uploads direct.kubeconfig upload
start_user known-caller ada.kubeconfig call_with_known_key
start_user new-caller ada.kubeconfig call_with_new_key
users_go_on
kubectl_works

stop_each
fill_each
cut_off_each
stop_balancer

phase "the results are checked"
stop_users
wc -l ./*.rounds
test ! -s failures
each_job_exists_once commands direct-commands
each_upload_is_intact uploads direct-uploads
for address in 10.0.0.{1,2,3}; do
    eventually has_all_files "$address"
done

phase "no majority has room"
shrink_disk b
shrink_disk c
refuses 'hub replica [bc]: its disk has [0-9]+ MiB free.*enlarge that disk' upload refused

phase "no majority runs"
: >balancer.log
stop_unit a muster-controller KILL
stop_unit b muster-controller KILL
eventually grep -q 'backend ready has no server' balancer.log
prints 'no leader' curl -sS --insecure https://hub.example.com:7440/readyz
