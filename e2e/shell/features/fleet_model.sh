# shellcheck shell=bash disable=SC2016
# The steps of serving that need a second member or a download, and therefore have no row in table.txt.

# fetch_and_spread MEMBER ADDRESS IMAGE: the member, which is the only open one, fetches a model and serves two of its four
# replicas. Its pods reach this machine at ADDRESS, and IMAGE has busybox.
fetch_and_spread() {
    python3 "$CHECKOUT/e2e/shell/daily/model_hub.py" "$2" >downloads &
    eventually test -s downloads
    HF_TOKEN='' HF_ENDPOINT=$(head -1 downloads) timeout 5m muster model register small --from hf://lab/good
    grep 'model.safetensors job' downloads
    refuses '^$' grep 'model.safetensors client' downloads
    prints "$1" muster model lineage small@1

    # Each member has room for all replicas.
    write_entry lab "nodes: [{count: 2, cpu: '8', memory: 64Gi}]"
    launch_agent lab
    until_ready lab
    muster serve model://small@1 --name small --public --min-replicas 4 --spread=cluster --detach \
        --gpus 0 --cpus 0.1 --image "$3" --command -- sh -c '
            busybox mkdir -p pages/v1
            busybox head -c 5 /mnt/models/model.safetensors >pages/v1/models
            exec busybox httpd -f -p $PORT -h pages'
    eventually prints "^$1 $1 lab lab$" ready_places
    local url
    url=$(kubectl get inferenceservice small -o 'jsonpath={.status.url}')
    for _ in {1..8}; do
        prints '^first$' curl --silent --show-error --max-time 30 "$url/v1/models"
    done
    kubectl delete inferenceservice small
    eventually prints 'No resources' kubectl get pods
}

ready_places() {
    muster services small -o json | jq -r '[.services[0].replicas[] | select(.ready) | .clusters[0]] | sort | join(" ")'
}
