#!/bin/sh
# Finds and removes a pool's instances and security groups without Terraform's state. Needs the AWS CLI.
#
#   member.sh list      prints every intent of BURST_POOL that has resources, and INTENT MACHINE STATE for each instance
#   member.sh destroy   removes those of BURST_INTENT
#   member.sh console   prints the last console lines of the instances of BURST_INTENT
set -eu
: "${BURST_HUB:?}" "${BURST_POOL:?}"
export AWS_REGION="$BURST_REGION" AWS_DEFAULT_OUTPUT=text AWS_PAGER=

# instances|groups FIELD [FILTER]: prints a field of the pool's resources. EC2 lists terminated instances for about an hour.
instances() {
    aws ec2 describe-instances --query "Reservations[].Instances[].$1" --filters "Name=tag:muster-hub,Values=$BURST_HUB" \
        "Name=tag:muster-pool,Values=$BURST_POOL" ${2:+"$2"}
}

groups() {
    aws ec2 describe-security-groups --query "SecurityGroups[].$1" --filters "Name=tag:muster-hub,Values=$BURST_HUB" \
        "Name=tag:muster-pool,Values=$BURST_POOL" ${2:+"$2"}
}

list() {
    intent="Tags[?Key=='muster-intent'] | [0].Value"
    machines=$(instances "[$intent, Tags[?Key=='Name'] | [0].Value, State.Name]")
    rules=$(groups "[$intent]")
    printf '%s\n' "$machines" "$rules" | awk 'NF && $NF != "terminated" { print $1 }' | sort -u
    # The tag Name is the name of the Node. Nothing runs on a stopped instance, and these never hibernate.
    echo "$machines" | awk 'NF == 3 { print $1, ($2 ~ /-control$/ ? "agent" : $2), ($3 == "stopped" ? "terminated" : $3) }'
}

# shellcheck disable=SC2086
destroy() {
    own="Name=tag:muster-intent,Values=${BURST_INTENT:?}"
    found=$(instances "[InstanceId, State.Name]" "$own")
    found=$(echo "$found" | awk '$2 != "terminated" { print $1 }')
    if [ -n "$found" ]; then
        aws ec2 terminate-instances --instance-ids $found
        aws ec2 wait instance-terminated --instance-ids $found
    fi
    found=$(groups GroupId "$own")
    for group in $found; do
        aws ec2 delete-security-group --group-id "$group"
    done
}

# Only Nitro instances have --latest. Others return what EC2 has buffered.
console() {
    found=$(instances "[Tags[?Key=='Name'] | [0].Value, InstanceId]" "Name=tag:muster-intent,Values=${BURST_INTENT:?}")
    output="aws ec2 get-console-output --query Output --instance-id \$1"
    echo "$found" | sh "$(dirname "$0")/machines/console.sh" "$output --latest 2>/dev/null || $output"
}

case "${1:-}" in
list) list ;;
destroy) destroy ;;
console) console ;;
*) echo "usage: member.sh list|destroy|console" >&2 && exit 64 ;;
esac
