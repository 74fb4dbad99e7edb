#!/bin/sh
# Finds and removes a pool's GKE node pools without Terraform's state. Needs gcloud.
#
#   member.sh list      prints every intent of BURST_POOL that has resources
#   member.sh destroy   removes those of BURST_INTENT
set -eu
: "${BURST_HUB:?}" "${BURST_POOL:?}"
export CLOUDSDK_CORE_PROJECT="${BURST_VAR_project:?}" CLOUDSDK_CORE_DISABLE_PROMPTS=1
# gcloud does not read the variable that Terraform takes its credentials from.
[ -z "${GOOGLE_APPLICATION_CREDENTIALS:-}" ] || export CLOUDSDK_AUTH_CREDENTIAL_FILE_OVERRIDE="$GOOGLE_APPLICATION_CREDENTIALS"

node_pools() {
    gcloud container node-pools "$@" --cluster "${BURST_VAR_cluster_name:?}" --location "${BURST_VAR_cluster_location:?}"
}

list() {
    labels=config.resourceLabels
    found=$(node_pools list --format "value[separator=/]($labels.muster-hub,$labels.muster-pool,$labels.muster-intent)")
    echo "$found" | sed -n "s|^$BURST_HUB/$BURST_POOL/||p"
}

destroy() {
    found=$(list)
    if echo "$found" | grep -qx "${BURST_INTENT:?}"; then
        node_pools delete "muster-$(printf %.8s "$BURST_HUB")-$BURST_INTENT"
    fi
}

case "${1:-}" in
list) list ;;
destroy) destroy ;;
*) echo "usage: member.sh list|destroy" >&2 && exit 64 ;;
esac
