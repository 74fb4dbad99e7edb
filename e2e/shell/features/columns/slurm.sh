# shellcheck shell=bash source=/dev/null
# The column of a Slurm site without Apptainer, for `e2e/shell/slurm/run`. Arguments select rows.
. "$CHECKOUT/e2e/shell/slurm/member.sh"
start_all_with_route
join_site 'interval: 2s' 'hubAccess: true'
IMAGE=busybox GANG_GPUS=4 "$CHECKOUT/e2e/shell/features/run.sh" slurm campus "$@"
