# shellcheck shell=bash source=/dev/null
# Python functions on a machine with images.
. "$CHECKOUT/e2e/shell/images/common.sh"
. "$CHECKOUT/e2e/shell/python/steps.sh"
trap clean_up EXIT
pack_python
start_registry python layer.tar
start_hub
kubectl get secret login -o 'jsonpath={.data.\.dockerconfigjson}' | base64 --decode >logins.json
agent box "nodes: [{count: 1, cpu: 4, memory: 8Gi}], images: {certificates: $PWD/site.pem, logins: $PWD/logins.json}"
functions_run box "$REGISTRY/python:1"
