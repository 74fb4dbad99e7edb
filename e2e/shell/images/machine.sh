# shellcheck shell=bash disable=SC2016,SC2119
# One machine runs images, as root, as an ordinary `user`, or as root with a uid for each `team`. The argument says which.
# shellcheck source=e2e/shell/images/common.sh
. "$CHECKOUT/e2e/shell/images/common.sh"
trap clean_up EXIT
start_registry
start_hub

as=()
table=()
range=
if [ "$1" = user ]; then
    share_executable
    install -d -o 4321 -m 700 box
    delegate 4321 memory cpu
    as=(in_cgroups setpriv --reuid 4321 --regid 4321 --clear-groups)
    table=(--one-user)
elif [ "$1" = team ]; then
    range='uidRange: {first: 200000, last: 200099},'
    table=(--one-user)
fi

# The machine has two simulated GPUs, which are /dev/zero and /dev/full. Its hook stands in for NVIDIA's.
mkdir cdi site
echo driver >libcuda.so
printf '#!/bin/sh\nroot=$(jq -r .root.path "$(jq -r .bundle)/config.json")\necho "$1" >"$root/dev/hooked"\n' >hook
chmod 755 hook
cat >cdi/nvidia.yaml <<END
cdiVersion: 0.5.0
kind: nvidia.com/gpu
devices:
- {name: "0", containerEdits: {deviceNodes: [{path: /dev/nvidia0, hostPath: /dev/zero}]}}
- {name: "1", containerEdits: {deviceNodes: [{path: /dev/nvidia1, hostPath: /dev/full}]}}
containerEdits:
  env: [NVIDIA_VISIBLE_DEVICES=void]
  mounts: [{hostPath: $PWD/libcuda.so, containerPath: /usr/lib/libcuda.so, options: [ro, nosuid, nodev, bind]}]
  hooks: [{hookName: createContainer, path: $PWD/hook, args: [hook, ldconfig], env: [PATH=/usr/bin:/bin]}]
END
echo shared >site/file
# It also has a simulated RDMA device, in a /dev that only this session sees.
mkdir dev
mount -t tmpfs dev dev
mkdir dev/pts dev/shm dev/infiniband
cp -a /dev/{null,zero,full,random,urandom,tty,ptmx,fd} dev
cp -a /dev/zero dev/infiniband/uverbs0
mount --bind /dev/pts dev/pts
mount --rbind dev /dev
ENTRY="$range limits: true, nodes: [{count: 1, cpu: '8', memory: 8Gi, gpu: {model: NVIDIA-L4, count: 2}}],
    images: {maxProcesses: 500, rdma: true, certificates: $PWD/site.pem, cdiFolders: [$PWD/cdi], shared: [{path: $PWD/site}]}"
agent box "$ENTRY" "${as[@]}"
python3 "$HERE/table.py" "${table[@]}"

run() {
    muster run --gpus "${GPUS-0}" --cpus 0.1 --grace 1s --pull-secret login --image "$REGISTRY/$1" "${@:2}"
}

# A pod has its GPUs and the site's folder, and nothing else of the machine.
GPUS=1 run base:1 --name first --detach -- sleep 600
eventually prints /dev/nvidia0 muster exec job/first -- ls /dev/nvidia0
GPUS=1 prints '/dev/nvidia1 0 void driver ldconfig' run user:1 -- \
    sh -c 'echo /dev/nvidia* $CUDA_VISIBLE_DEVICES $NVIDIA_VISIBLE_DEVICES $(cat /usr/lib/libcuda.so /dev/hooked)'
prints 'shared.*Read-only' run base:1 -- sh -c "cat $PWD/site/file; ! ls /dev/nvidia* && ls /dev/infiniband/uverbs0 && ! touch $PWD/site/new"
mv libcuda.so updated.so
GPUS=1 run base:1 --name stale --detach -- true
eventually prints 'libcuda.so, which does not exist; write the file again with .nvidia-ctk' muster why stale
mv updated.so libcuda.so
muster wait stale --timeout 3m
run layers:1 -- test ! -e /zero
key=$(find "$PWD/box" -maxdepth 2 -name '*key*' | head -n 1)
test -s "$key"
run base:1 -- sh -c "! cat $key && ! cat /proc/1/root$key && ! ls /proc/1/cwd/ && test \$(ls $PWD/box/pods | wc -l) = 1"
kubectl apply -f - <<END
apiVersion: v1
kind: Pod
metadata: {name: swap}
spec:
  restartPolicy: Never
  imagePullSecrets: [{name: login}]
  volumes: [{name: v, emptyDir: {}}]
  initContainers: [{name: link, image: "$REGISTRY/base:1", command: [ln, -s, $PWD/box, /v/part], volumeMounts: [{name: v, mountPath: /v}]}]
  containers: [{name: main, image: "$REGISTRY/base:1", command: [sh, -c, 'echo entries \$(ls /v | wc -l)'], volumeMounts: [{name: v, mountPath: /v, subPath: part}]}]
END
eventually prints 'entries 0' kubectl logs swap -c main

# Files, checkpoints and the cache work for an image's own user, and the pod outlives its agent.
mkdir project
echo code >project/main
run user:1 --name files --workdir project --setup 'export FROM=setup' --output results -- \
    sh -c 'echo $FROM >>main; touch $MUSTER_CACHE/wheel; cp main $MUSTER_OUTPUT'
prints 'code.*setup' cat results/main
run entry:1 --name train --checkpoint-dir saves --checkpoint-settle 1s --detach -- sh -c 'ls saves/step && exit; echo 1 >saves/step; echo saved; sleep 600'
eventually prints saved muster logs job/train
kill -KILL "$AGENT"
agent box "$ENTRY" "${as[@]}"
eventually prints 'train.*/srv/app.*image' muster exec job/train -- sh -c 'hostname; pwd; echo $A'
prints /dev/tty script -qec 'muster exec -it job/train -- tty' /dev/null
refuses 'nothing: No such file' muster exec job/train -- nothing
prints 'Seccomp:.2' muster exec job/train -- grep Seccomp: /proc/self/status
# Root is limited by a cgroup, and any other user by the kernel's count.
if [ "$1" = root ]; then
    prints '^500$' muster exec job/train -- find /sys/fs/cgroup -name pids.max -exec cat {} +
    devices=$(cat box/pods/*/spec.json | jq -r 'select(.pod.name | startswith("train")) | .containers[0].cgroup.V1.devices // empty')
    [ ! -d /sys/fs/cgroup/devices ] || prints 'c 1:3 rw' cat "$devices/devices.list"
else
    prints 'processes +500 +500' muster exec job/train -- cat /proc/self/limits
fi
muster delete job first
eventually prints 'checkpoint: .* old' sh -c 'muster wait train --timeout 1s || true'
muster cluster drain box --wait
muster cluster undrain box
muster wait train --timeout 3m
prints saves/step muster logs job/train

# A replica is probed inside its image.
kubectl apply -f - <<END
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      imagePullSecrets: [{name: login}]
      containers:
      - name: main
        image: $REGISTRY/layers:1
        command: [httpd, -f, -p, \$(PORT)]
        ports: [{containerPort: 80}]
        startupProbe: {exec: {command: [test, -f, /two]}, periodSeconds: 1}
        readinessProbe: {httpGet: {path: /two, port: 80}, periodSeconds: 1}
END
kubectl rollout status deployment/web --timeout 60s
kubectl create service clusterip web --tcp 80:80
kubectl create serviceaccount caller
kubectl create rolebinding caller --clusterrole admin --serviceaccount default:caller
eventually prints linked curl --silent --header "Authorization: Bearer $(kubectl create token caller)" "$(awk '$1 == "gateway" { print $2 }' hub.log)/default/web/two"
kubectl delete deployment web
refuses 'nothing: No such file' run base:1 -- nothing
eventually sh -c "! cat box/pods/*/spec.json | grep -o '/sys/fs/cgroup/[^\"]*' | xargs -r ls -d 2>/dev/null | grep ."
