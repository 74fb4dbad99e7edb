# shellcheck shell=bash
# A hub, its gateways and its users live through a year. kubectl reads the kernel's clock, which libfaketime cannot
# change, so the year begins 370 days ago and ends today.
# shellcheck source=e2e/shell/prelude.sh
. "$CHECKOUT/e2e/shell/prelude.sh"
PATIENCE=40
CONFIG=hub/controllers/controller-1/config.json
trap 'tail -n 8 ./*.log' EXIT

# go_to_day N: sets the clocks of all processes.
go_to_day() {
    printf '%+dd\n' $(($1 - 370)) >clock.new
    mv clock.new clock
}

# is_low KIND 0|1
is_low() {
    prints "muster_supply_low.kind=\"$1\"[^}]*. $2" curl -s "$OPS/metrics"
}

# is_announced KIND PATTERN: the metric says so, and `muster status` has this warning.
is_announced() {
    eventually is_low "$1" 1
    eventually prints "Warning: $2" muster status
}

# launch_gateway NAME PORT [FLAG]...
launch_gateway() {
    muster gateway --name "$1" --kubeconfig "secrets/$1" --listen 127.0.0.1:0 --tunnel-listen 127.0.0.1:0 \
        --metrics-address "127.0.0.1:$2" "${@:3}" >>"$1.log" 2>&1 &
}

# is_connected PORT 0|1
is_connected() {
    prints "muster_gateway_hub_connected $2" curl -s "127.0.0.1:$1/metrics"
}

# is_expired KUBECONFIG REMEDY
is_expired() {
    local code=0
    muster get jobs --kubeconfig "$1" 2>said || code=$?
    prints "^77 muster: your credential expired at .*$2" echo "$code $(<said)"
}

go_to_day 0
LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1)
export LD_PRELOAD FAKETIME_TIMESTAMP_FILE=$PWD/clock FAKETIME_CACHE_DURATION=1 FAKETIME_DONT_FAKE_MONOTONIC=1

# `muster up` would renew the administrator's certificate, so it only founds the hub. Its member stays away.
mkdir -p hub/controllers secrets
mount -t tmpfs -o size=2600m,mode=700 disk hub/controllers
# shellcheck disable=SC2119
launch_hub
eventually prints '1 of 1 ready' muster status
cp hub/kubeconfig admin
kill $! && wait $!
export KUBECONFIG=$PWD/admin
kubectl config use-context muster-1
settings=$(jq --arg to "$PWD/backups" '. + {backups: {to: $to}, store: {namespaceMib: 10, maxMib: 11}}' $CONFIG)
echo "$settings" >$CONFIG
OPS=$(jq -r .ops $CONFIG)
muster controller --config $CONFIG >replica.log 2>&1 &
eventually prints 'Last backup' muster status

muster team add vision >/dev/null
muster user add ada --group vision -n vision --out ada
muster user add ci --token --out ci
for name in kept revoked; do
    muster user add $name --group system:muster:gateways --out secrets/$name
done
muster install --state hub muster | grep '"kubeconfig"' | jq -r .stringData.kubeconfig |
    jq --arg server "https://$(jq -r '.replicas[0].api' $CONFIG)" \
        '.clusters[0].cluster |= {server: $server, "certificate-authority-data"}' >secrets/installed
mount --bind -o ro secrets secrets
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=models -days 360 -keyout tls.key -out tls.crt
launch_gateway kept 9001 --tls-cert tls.crt --tls-key tls.key
gateways=($!)
launch_gateway revoked 9002
gateways+=($!)
launch_gateway installed 9003
gateways+=($!)
muster apply -f - <<END
apiVersion: muster.sh/v1alpha1
kind: PriceBook
metadata: {name: ours}
spec:
  maxAge: 360d
  compute: [{provider: onprem, region: berlin, gpuModel: NVIDIA-L4, onDemand: "0.35", source: finance, asOf: "$(date +%F)"}]
END
eventually prints 'Running out: 0.*gateway-tls' muster status

echo '== Things that fill are announced while uploads still work.'
mkdir large small
head -c 9300K /dev/urandom >large/file
echo one >small/file
muster dataset add large large
fallocate -l 100M hub/controllers/ballast
muster apply -f - <<END
{apiVersion: v1, kind: ResourceQuota, metadata: {name: few}, spec: {hard: {count/configmaps: "1"}}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: one}}
---
{apiVersion: muster.sh/v1alpha1, kind: Budget, metadata: {name: month}, spec: {monthlyLimit: "100"}}
END
is_announced disk 'controller-1: its disk has only .* store.reserveMib'
is_announced store 'the file store is at 8. %'
is_announced store-quota 'the store of default is at 9. %'
is_announced resource-quota 'ResourceQuota few of default is at 100 %'
is_low budget 0
muster dataset add small small
eventually prints 'Members: 0 of 1' muster status

echo '== Gateways renew after half a year.'
go_to_day 200
for name in kept revoked installed; do
    eventually grep -q 'certificate is renewed' $name.log
done
muster user revoke revoked
muster user add bob --group vision -n vision --ttl 180d --out bob
[[ $(muster get jobs --kubeconfig ada 2>&1) != *expire* ]]
is_low user-certificate 0
eventually is_low backup 0

echo '== Everything else is announced 30 days ahead.'
mount --bind -o ro backups backups
go_to_day 336
is_announced admin-certificate 'the certificate of muster-admin expires'
is_announced user-certificate 'the certificate of ada expires .*muster user add ada --group vision --out FILE'
is_announced token 'the token of ci expires'
is_announced gateway-tls 'the --tls-cert of gateway kept expires'
is_announced prices 'the oldest price of PriceBook ours expires'
is_announced backup 'the last complete backup is 136d'
is_announced member-certificate 'the right to renew the certificate of member sim-001'
refuses '' is_low gateway-certificate 1
prints 'your credential expires .*muster kubeconfig --out FILE' muster get jobs
prints 'your credential expires .*muster user add ci --token' muster auth whoami --kubeconfig ci
muster status
muster status --kubeconfig ada >seen 2>&1
[[ $(grep -c 'your credential expires' seen) == 1 ]]
prints 'the certificate of ada' cat seen
refuses '' grep -E 'muster-admin|of ci|of default' seen

echo '== After the year, each refusal names a remedy that works.'
go_to_day 370
eventually is_expired ada 'muster user add ada --group vision'
is_expired ci 'muster user add ci --token'
is_expired admin 'muster user recover'
refuses 'your credential expired at .*muster user add ada' kubectl get jobs --kubeconfig ada
prints 'Warning: your credential expires at' kubectl get jobs --kubeconfig bob
eval "$(documented docs/operate/expiry.md 'muster user recover' | sed "s|CONFIG|$CONFIG|")"
export KUBECONFIG=$PWD/admin.kubeconfig
muster user add ada --group vision -n vision --out ada
[[ $(muster status --kubeconfig ada 2>&1) != *'certificate of ada'* ]]
is_low admin-certificate 0

echo '== Gateways come back from their expired kubeconfigs, unless they were revoked.'
eventually is_connected 9001 1
eventually is_connected 9002 0
kill -KILL "${gateways[@]}"
wait "${gateways[@]}" || true
launch_gateway kept 9001
launch_gateway revoked 9002
launch_gateway installed 9003
eventually is_connected 9001 1
eventually is_connected 9003 1
eventually grep -q 'is not renewed.*expired' revoked.log
is_connected 9002 0
is_expired secrets/kept 'muster user add kept'

echo '== The authority lasts ten years.'
is_low authority 0
go_to_day 3570
muster user recover --config $CONFIG --out "$KUBECONFIG"
is_announced authority "the hub's authority expires .*muster ca rotate"
