# shellcheck shell=bash source=/dev/null disable=SC2016
# The remote shell, the advice and `doctor` on a plain machine. It needs no outside program.
. "$CHECKOUT/e2e/shell/launchers/member.sh"

the_remote_shell_reaches_the_jobs_pods_and_nothing_else
a_failed_command_gives_its_exit_code
a_late_worker_is_awaited 3

# The pods of one machine keep their own GPUs, and DeepSpeed is told which those are.
mkdir fake
printf '#!/bin/sh\necho "$@"\n' | install /dev/stdin fake/deepspeed
prints 'GPUs 2,3.*--include=127.0.0.1:0,1@127.1.0.1:2,3 --hostfile=\S+ train.py' \
    launch 'ssh 127.1.0.1 "echo GPUs \$CUDA_VISIBLE_DEVICES"; deepspeed train.py' --setup "export PATH=$PWD/fake:\$PATH"

prints 'runs mpirun by itself.*add --launcher' muster run --dry-run --nodes 2 -- mpirun ./train
echo 'cd src && mpirun ./train' >fake/train.sh
prints 'runs mpirun by itself' muster run --dry-run --nodes 2 --workdir fake -- bash train.sh
muster run --dry-run --nodes 2 -o json -- true | sed '0,/"annotations": *{/s//&"muster.sh\/launcher": "true",/' >misplaced.json
refuses 'move it to the pod template' kubectl create -f misplaced.json
echo '{name: far, backend: kubernetes, gangNetwork: {annotations: {bad key: x}}}' >far.yaml
refuses 'gangNetwork.annotations: "bad key"' muster cluster join far --kubernetes muster:1 --members-entry far.yaml
refuses 'box exists, and is no cluster' muster cluster join box --as-cluster --ssh host.invalid
refuses 'remove --launcher' muster run --nodes 2 --launcher -- torchrun train.py

prints 'Pod 1 +ok +127.1.0.1 on lo.*TCP 0 to 1 +ok +[0-9.]+ Gbit/s.*gangs use TCP' muster doctor --nodes 2 --member box --gpus 2
refuses '"typo" is no member' muster doctor --nodes 2 --member typo

start_machine other
refuses 'Smallest fix.*--as-cluster' muster run --plan --nodes 100 --gpus 4 -- true
