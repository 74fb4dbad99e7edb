#!/bin/sh
# Finds and removes a pool's instances and firewall rules without Terraform's state. Needs gcloud.
#
#   member.sh list      prints every intent of BURST_POOL that has resources, and INTENT MACHINE STATE for each instance
#   member.sh destroy   removes those of BURST_INTENT
#   member.sh console   prints the last console lines of the instances of BURST_INTENT
#   member.sh route N   fails if the network N has no route to the internet
set -eu
: "${BURST_HUB:?}" "${BURST_POOL:?}"
export CLOUDSDK_CORE_PROJECT="${BURST_VAR_project:?}" CLOUDSDK_CORE_DISABLE_PROMPTS=1
# By default gcloud only warns when the API refuses a listing, and the missing machines would count as removed.
export CLOUDSDK_COMPUTE_ALLOW_PARTIAL_ERROR=false
# gcloud does not read the variable that Terraform takes its credentials from.
[ -z "${GOOGLE_APPLICATION_CREDENTIALS:-}" ] || export CLOUDSDK_AUTH_CREDENTIAL_FILE_OVERRIDE="$GOOGLE_APPLICATION_CREDENTIALS"

# Prints intent, kind and name of each resource of the pool, and the status of an instance.
resources() {
    machines=$(gcloud compute instances list --zones "$BURST_ZONE" \
        --format 'csv[no-heading,separator=/](labels.muster-hub,labels.muster-pool,labels.muster-intent,name,status)')
    rules=$(gcloud compute firewall-rules list --format 'value[separator=/](description,name)')
    echo "$machines" | sed -n "s|^$BURST_HUB/$BURST_POOL/\(.*\)/\(.*\)/|\1 instance \2 |p"
    echo "$rules" | sed -n "s|^$BURST_HUB/$BURST_POOL/\(.*\)/|\1 rule |p"
}

list() {
    found=$(resources)
    echo "$found" | cut -d' ' -f1 | sort -u
    # An instance and its Node have the same last part of the name. Compute Engine calls a stopped instance TERMINATED.
    echo "$found" | while read -r intent kind name status; do
        [ "$kind" = instance ] || continue
        machine=$BURST_POOL-$(printf %.8s "$intent")-${name##*-}
        [ "${name##*-}" != control ] || machine=agent
        case $status in
        TERMINATED | STOPPED) echo "$intent $machine terminated" ;;
        *) echo "$intent $machine $status" ;;
        esac
    done
}

# shellcheck disable=SC2086
destroy() {
    found=$(resources)
    machines=$(echo "$found" | sed -n "s/^${BURST_INTENT:?} instance //p" | cut -d' ' -f1)
    rules=$(echo "$found" | sed -n "s/^$BURST_INTENT rule //p")
    [ -z "$machines" ] || gcloud compute instances delete $machines --zone "$BURST_ZONE"
    [ -z "$rules" ] || gcloud compute firewall-rules delete $rules
}

console() {
    found=$(resources)
    member=$BURST_POOL-$(printf %.8s "${BURST_INTENT:?}")
    machines=$(echo "$found" | sed -n "s/^$BURST_INTENT instance \([^ ]*-\([^ ]*\)\) .*/$member-\2 \1/p")
    output="gcloud compute instances get-serial-port-output \$1 --zone $BURST_ZONE"
    echo "$machines" | sh "$(dirname "$0")/machines/console.sh" "$output"
}

# Only a certain lack fails. A role may not allow these listings, and a Cloud Router may learn a route that is not listed.
route() {
    routes=$(gcloud compute routes list --format 'value[separator=" "](network.basename(),destRange)') || return 0
    ! echo "$routes" | grep -qxF "$1 0.0.0.0/0" || return 0
    routers=$(gcloud compute routers list --regions "$BURST_REGION" --format 'value(network.basename())') || return 0
    ! echo "$routers" | grep -qxF "$1" || return 0
    echo "The network $1 has no route to the internet: route 0.0.0.0/0 to default-internet-gateway, or set the variable subnetwork." >&2
    exit 1
}

case "${1:-}" in
list) list ;;
destroy) destroy ;;
console) console ;;
route) route "$2" ;;
*) echo "usage: member.sh list|destroy|console|route NETWORK" >&2 && exit 64 ;;
esac
