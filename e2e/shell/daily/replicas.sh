# shellcheck shell=bash
# Replicas spread over members, and one that fails is left out. With the argument `long`, it returns after each kind of
# failure, is replaced when that lasts, and a site is lost under load.
# shellcheck source=/dev/null
. "$CHECKOUT/e2e/shell/daily/serving.sh"

# holds TEST: the replicas in `muster services` pass this test of jq.
holds() {
    muster services talk -n "$TEAM" -o json | jq -e ".services[0].replicas | $1" >/dev/null
}
is_spread() { holds 'length == 2 and all(.ready) and .[0].clusters != .[1].clusters'; }
both_answer() { [ "$(for _ in 1 2 3 4; do chat talk hi && echo; done | sort -u | grep -c served)" = 2 ]; }

# ask TEXT: a call with one retry.
ask() {
    [[ $(chat talk "$1") == served* || $(chat talk "$1") == served* ]] || echo "$1" >>failed
}

# under_load COMMAND...: makes some calls, and then runs the command.
under_load() {
    for _ in 1 2 3 4; do ask "$STORY $RANDOM"; done
    "$@"
}

STORY=$(printf 'Once upon a time. %.0s' {1..60})
small_version weights one
muster serve model://weights@1 --name talk --min-replicas 2 --spread=cluster --gpus 0 -e "NOTES=$PWD" \
    --image python:3 --command -- python3 "$DAILY/fragile_model.py" 2>&1 | tee served
refuses '' grep topologySpreadConstraints served
eventually is_spread
eventually both_answer

echo "== the replica of a conversation fails"
read -r _ _ port _ <<<"$(chat talk "$STORY")"
echo status >"dead-$port"
eventually under_load holds 'map(select(.failing)) | length == 1'
prints 'talk leaves out talk-predictor-' muster services -n "$TEAM"
eventually prints 'ReplicaLeftOut.*talk-predictor-' kubectl get events
test ! -e failed
[ "${1-}" = long ] || exit 0

for failure in reset cut event; do
    echo "== it recovers, and fails by: $failure"
    rm "dead-$port"
    eventually under_load holds 'all(.failing | not)'
    echo $failure >"dead-$port"
    eventually under_load holds 'any(.failing)'
done

echo "== it is replaced"
PATIENCE=180 eventually under_load prints ReplicaReplaced kubectl get events
rm "dead-$port"
eventually is_spread
eventually both_answer

echo "== bad requests remove no replica"
for number in {1..60}; do
    [[ $(chat talk "bad $number") == 'failed 500' ]]
    ask "$STORY"
done
holds 'all(.failing | not)'
# A replica that has just failed gets its requests by lot.
eventually both_answer
test ! -e failed

echo "== the game day lost-site"
site=$(place talk)
sed "s/{members: {}} /{members: {names: [$site]}}/; s/for: 2m/for: 30s/" \
    "$CHECKOUT/federation/cli/src/verbs/fleet/gameday/lost-site.yaml" | kubectl apply -f -
(
    number=0
    until test -e over; do
        number=$((number + 1))
        echo "call-$number $(chat talk "call-$number" | tr -d '\n')"
    done >answers
) &
muster gameday run lost-site --plan-hash "$(muster gameday plan lost-site -o json | jq -r .planHash)" --wait
touch over
wait $!
echo "$(grep -c ' 200$' answers) of $(wc -l <answers) calls have succeeded"
sed '/ 200$/d' answers | tee failures
# The one call that is at the replica when it dies cannot be repeated safely.
[ "$(wc -l <failures)" -le 1 ]
refuses '' grep -v 'may have received the request' failures
test -z "$(grep '^call-' received | sort | uniq -d)"
eventually is_spread
