#!/bin/sh
# Finds and removes a pool's EKS node groups without Terraform's state. Needs the AWS CLI.
#
#   member.sh list      prints every intent of BURST_POOL that has resources
#   member.sh destroy   removes those of BURST_INTENT
set -eu
: "${BURST_HUB:?}" "${BURST_POOL:?}"
export AWS_REGION="$BURST_REGION" AWS_DEFAULT_OUTPUT=text AWS_PAGER=
prefix=muster-$(printf %.8s "$BURST_HUB")-

eks() {
    aws eks "$@" --cluster-name "${BURST_VAR_cluster_name:?}"
}

# named PREFIX: prints the names of node groups.
named() {
    eks list-nodegroups --query "nodegroups[?starts_with(@, '$1')]"
}

list() {
    found=$(named "$prefix")
    for group in $found; do
        owner=$(eks describe-nodegroup --nodegroup-name "$group" --query 'nodegroup.tags.["muster-hub", "muster-pool"]')
        [ "$owner" != "$(printf '%s\t%s' "$BURST_HUB" "$BURST_POOL")" ] || echo "${group#"$prefix"}"
    done
}

destroy() {
    found=$(named "$prefix${BURST_INTENT:?}")
    for group in $found; do
        eks delete-nodegroup --nodegroup-name "$group"
        eks wait nodegroup-deleted --nodegroup-name "$group"
    done
}

case "${1:-}" in
list) list ;;
destroy) destroy ;;
*) echo "usage: member.sh list|destroy" >&2 && exit 64 ;;
esac
