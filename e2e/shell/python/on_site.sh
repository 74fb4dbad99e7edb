# shellcheck shell=bash source=/dev/null
# Python functions on a Slurm site, for `e2e/shell/slurm/run`.
. "$CHECKOUT/e2e/shell/slurm/member.sh"
. "$CHECKOUT/e2e/shell/python/steps.sh"
start_all
join_site 'interval: 2s'
functions_run campus
