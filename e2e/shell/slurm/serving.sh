# shellcheck shell=bash source=/dev/null
# A site fetches a model, and serves its share of the replicas.
. "$CHECKOUT/e2e/shell/slurm/member.sh"
. "$CHECKOUT/e2e/shell/features/fleet_model.sh"
start_all
join_site 'interval: 2s'
fetch_and_spread campus 10.77.0.1 busybox
