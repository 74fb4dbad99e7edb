# shellcheck shell=bash source=/dev/null
# The real launchers on a plain machine, where the pods share one address.
. "$CHECKOUT/e2e/shell/launchers/member.sh"
# Open MPI needs an interface besides loopback, as real machines have.
ip link add outside up type bridge
ip address add 192.0.2.1/24 dev outside

each_mpi_starts_one_world ' in pod 1 with GPUs 2,3'
for mpi in openmpi4 openmpi5 mpich impi; do
    prints 'in pod 1 with GPUs 2,3; passed on' with_program mpi_sum launchers-environments/$mpi \
        muster run --nodes 2 --gpus 2 --launcher --workdir . -- sh -c 'EXTRA="passed on" mpirun python train.py'
    a_stop_lets_all_ranks_save $mpi
done
prints 'rank 1 of 2' with_program mpi_sum launchers-environments/openmpi5 \
    muster run --nodes 2 --gpus 2 --launcher --workdir . -- mpirun --map-by ppr:1:node:PE=1 python train.py
deepspeed_starts_one_world
