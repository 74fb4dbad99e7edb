# shellcheck shell=bash source=/dev/null
# The column of a cluster whose agent runs inside it. Arguments select rows.
. "$CHECKOUT/e2e/shell/kube/common.sh"
. "$CHECKOUT/e2e/shell/features/fleet_model.sh"
. "$CHECKOUT/e2e/shell/python/steps.sh"

# The clusters reach no registry, so Debian's Python takes the name of the image that fetches.
import_python() {
    pack_python
    jq -n --arg layer "sha256:$(sha256sum <layer.tar | cut -d ' ' -f 1)" --arg architecture "$(dpkg --print-architecture)" \
        '{os: "linux", $architecture, config: {Env: ["PATH=/usr/bin:/bin"]}, rootfs: {type: "layers", diff_ids: [$layer]}}' >config.json
    echo '[{"Config": "config.json", "RepoTags": ["python:3.13-slim"], "Layers": ["layer.tar"]}]' >manifest.json
    tar --create manifest.json config.json layer.tar | ctr --address "$CLUSTER_1/containerd.sock" --namespace k8s.io images import -
}

muster up --state hub --controllers 1 --simulate 1 --election-timeout-ms 2000 --listen 10.77.1.1 >hub.log 2>&1 &
export KUBECONFIG=$PWD/hub/kubeconfig
cordon_simulated_member

volume 1 state-muster-agent-0
# The cluster has no provisioner, so the cache's class gets a folder of the Node.
mkdir -m 777 team-cache
on 1 kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: team-cache}
spec:
  storageClassName: shared
  capacity: {storage: 50Gi}
  accessModes: [ReadWriteMany]
  hostPath: {path: $PWD/team-cache}
END

echo "{name: inside, backend: kubernetes, location: {provider: onprem, region: inside}, priceClass: onPrem,
       fence: {address: 'muster-fence.muster-system.svc:7460', image: '$IMAGE'}, teamCache: {storageClass: shared}}" >inside.yaml
muster cluster join inside --kubernetes "$IMAGE" --members-entry inside.yaml | on 1 kubectl apply -f - >/dev/null
until_ready inside
IMAGE=$BUSYBOX "$CHECKOUT/e2e/shell/features/run.sh" kubernetes inside "$@"
[ $# = 0 ] || exit 0

import_python
need pytest pytest-python
functions_run inside python:3.13-slim
kubectl delete jobs --all
fetch_and_spread inside 10.77.1.1 "$BUSYBOX"
