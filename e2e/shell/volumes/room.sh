# shellcheck shell=bash source=/dev/null
# An upload that cannot fit sends no pack, and a download repairs a damaged pack that the hub did not hash.
. "$CHECKOUT/e2e/shell/images/common.sh"
trap clean_up EXIT

# folder NAME MIB
folder() {
    mkdir "$1"
    head -c "$2M" /dev/urandom >"$1/file"
}

packs() {
    find hub -path '*/store/*' -type f "$@"
}

has_three_copies() {
    [ "$(packs -name "$1" | wc -l)" = 3 ]
}

echo '{"namespaceMib": 100}' >store.json
muster up --state hub --simulate 1 --port-base 0 --election-timeout-ms 2000 --store-config store.json >hub.log 2>&1 &
export KUBECONFIG=$PWD/hub/kubeconfig
cordon_simulated_member
folder small 20
muster dataset add small small
folder large 90
touch before
refuses "exceed.* the namespace's quota" muster dataset add large large
[ -z "$(packs -newer before -size 8192k)" ] || { echo 'the refused upload sent packs' && false; }

# The quota has no room for the whole folder, but the store has most of it.
folder big 70
muster dataset add big big
echo more >big/note
muster dataset add bigger big

pack=$(packs -size 8192k -printf '%f\n' -quit)
eventually has_three_copies "$pack"
leader=$(muster replicas -o json | jq -r .leader)
printf damage | dd of="$(packs -name "$pack" -path "*/$leader/*")" conv=notrunc status=none
muster dataset get big --to fetched
cmp big/file fetched/file
