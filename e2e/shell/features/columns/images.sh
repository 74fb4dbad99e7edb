# shellcheck shell=bash source=/dev/null
# The column of a machine with images. Arguments select rows.
. "$CHECKOUT/e2e/shell/images/common.sh"
trap clean_up EXIT
start_registry
start_hub
kubectl get secret login -o 'jsonpath={.data.\.dockerconfigjson}' | base64 --decode >logins.json
agent box "${MORE_FIELDS-} nodes: [{count: 1, cpu: 4, memory: 8Gi, gpu: {model: NVIDIA-L4, count: 2}}],
    images: {certificates: $PWD/site.pem, logins: $PWD/logins.json}"
HAS_DIGESTS=yes IMAGE=$REGISTRY/base:1 "$CHECKOUT/e2e/shell/features/run.sh" images box "$@"
