# shellcheck shell=bash source=/dev/null disable=SC2016,SC2034
# Launchers on a Slurm site, where they start their tasks through srun. For `e2e/shell/slurm/run`, with TOOLS as its argument.
. "$CHECKOUT/e2e/shell/slurm/member.sh"
. "$CHECKOUT/e2e/shell/launchers/steps.sh"
PLACE=(--region campus)
TOOLS=$1

# The programs have their paths built in, and the guest may not enter the home of root. Only this session sees these mounts.
open_home_of_root() {
    local folder
    mkdir real-home
    mount --rbind ~root real-home
    mount -t tmpfs -o mode=755 tmpfs ~root
    for folder in real-home/*/ real-home/.[!.]*/; do
        [ ! -d "$folder" ] || mount --mkdir --rbind "$folder" ~root/"${folder#*/}"
    done
}

[[ $TOOLS != ~root/* ]] || open_home_of_root
start_all
join_site 'interval: 2s'
prints 'step [0-9]+ on n2' launch '"$MUSTER_RSH" "$(sed -n "2s/ .*//p" "$MUSTER_HOSTFILE")" "echo step \$SLURM_STEP_ID on \$SLURMD_NODENAME"'
a_failed_command_gives_its_exit_code
prints 'TCP 0 to 1 +ok' muster doctor --nodes 2 --member campus

each_mpi_starts_one_world
deepspeed_starts_one_world
