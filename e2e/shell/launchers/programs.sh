# shellcheck shell=bash source=/dev/null
# The real launchers on a plain machine, where the pods share one address.
. "$CHECKOUT/e2e/shell/launchers/member.sh"
# MPI needs an interface besides loopback, as real machines have. UCX looks for it in /sys, which shows the outer network.
ip link add outside up type veth peer name far
ip link set far up
ip address add 192.0.2.1/24 dev outside
mount --mkdir -t sysfs sysfs own-sys
mount --bind own-sys/class/net /sys/class/net
mount --bind own-sys/devices/virtual/net /sys/devices/virtual/net

each_mpi_starts_one_world ' in pod 1 with GPUs 2,3'
for mpi in openmpi4 openmpi5 mpich impi; do
    prints 'in pod 1 with GPUs 2,3; passed on' with_program mpi_sum launchers-environments/$mpi \
        muster run --nodes 2 --gpus 2 --launcher --workdir . -- sh -c 'EXTRA="passed on" mpirun python train.py'
    a_stop_lets_all_ranks_save $mpi
done
prints 'rank 1 of 2' with_program mpi_sum launchers-environments/openmpi5 \
    muster run --nodes 2 --gpus 2 --launcher --workdir . -- mpirun --map-by ppr:1:node:PE=1 python train.py
prints 'rank 3 of 4' with_program mpi_sum launchers-environments/openmpi4 muster run --nodes 2 --gpus 2 --launcher --workdir . -- \
    mpirun -np 4 -bind-to none -map-by slot -x PATH -mca pml ob1 -mca btl ^openib python train.py
deepspeed_starts_one_world
