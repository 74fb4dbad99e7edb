# shellcheck shell=bash source=/dev/null
# Volumes and restores on a Slurm site, for `e2e/shell/slurm/run`.
. "$CHECKOUT/e2e/shell/slurm/member.sh"
. "$CHECKOUT/e2e/shell/volumes/steps.sh"
export MEMBER=campus IMAGE=busybox

start_all_with_route
make_storage
join_site 'interval: 2s' "$(folders_as_volumes)"
volumes_are_read_and_written
a_writable_volume_may_lie_in_a_read_only_one
checkpoints_stay_on_their_volume
a_second_team_gets_no_volume
store_gang_checkpoint
a_restart_downloads_nothing
a_gang_downloads_its_checkpoint_once
a_sweep_downloads_its_dataset_once
