# shellcheck shell=bash disable=SC2016,SC2034
# Batch scripts on machines without Slurm.
# shellcheck source=/dev/null
. "$CHECKOUT/e2e/shell/prelude.sh"
# shellcheck source=/dev/null
. "$CHECKOUT/e2e/shell/slurm/stand_ins/stories.sh"
LIMIT=32

# This machine's own profiles may define `module`.
mount -t tmpfs none /etc/profile.d
launch_hub
cordon_simulated_member
write_entry plain 'nodes: [{count: 1, cpu: 16, memory: 64Gi, gpu: {model: H100, count: 4}}]'
echo 'touch "$HOME/has-logged-in"' >"$HOME/.bash_profile"
launch_agent plain
until_ready plain
# A user's profile can hang, so the start of an agent must not depend on it.
test ! -e "$HOME/has-logged-in"
rm "$HOME/.bash_profile"

what_needs_slurm_is_refused() {
    refuses 'several nodes.*needs a Slurm member' submit wide 'srun true' --nodes 2
    refuses 'mpi=pmix needs a real Slurm' submit ranks 'srun --mpi=pmix true' --ntasks 2 --wait
    submit queued 'sbcast a b' --dry-run >job.yaml
    refuses 'is no Slurm site.*use a Slurm member' muster plan -f job.yaml
}

a_stop_lets_tasks_save() {
    submit stopped 'srun sh -c "trap \"sleep 2; echo saved; exit\" TERM; echo begun; while :; do sleep 0.1; done"' --output log
    eventually prints begun muster logs job/stopped
    kubectl patch job stopped --patch '{"spec": {"suspend": true}}'
    eventually muster outputs stopped --to ../stopped
    prints saved cat ../stopped/log
}

modules_select_their_member() {
    refuses 'calls `module`.*--setup' submit lost 'module load cuda'
    prints 'module load cuda is skipped' submit own 'set -e; module load cuda' --setup true --wait
    echo 'module() { export LOADED=$2; }' >/etc/profile.d/modules.sh
    write_entry lab 'nodes: [{count: 1, cpu: 16, memory: 4Gi}]'
    launch_agent lab
    until_ready lab
    mkdir job
    echo 'module load cuda' >job/software
    prints 'has no `module` command' submit planned '. software' --chdir job --test-only
    prints 'with cuda' submit loaded '. software; srun sh -c "echo with \$LOADED"' --chdir job --wait
}

run_together steps_are_those_of_slurm a_chain_shares_its_folder signals_reach_the_shell_or_the_steps \
    what_needs_slurm_is_refused a_stop_lets_tasks_save modules_select_their_member
