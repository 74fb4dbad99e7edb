#!/bin/bash
# The end of the script that `muster cluster join --as-cluster` sends to a host. README.md lists its parts and actions.

export SCRIPT=$FOLDER/muster-machine
umask 022

# answer NAME VALUE. The prefix sets it apart from what a host's login scripts print.
answer() {
    echo "muster-answer $*"
}

case ${1:-} in
identify) echo "$MEMBER $NODE $ROLE $ADDRESS" ;;
join | agent)
    logged "$1"
    answer finished "$1"
    ;;
check | listen | probe | stop_listening | prepare | receive | invite | delete_tokens | check_removal | leave | delete_node)
    "$@"
    answer finished "$1"
    ;;
*) fail "there is no action '${1:-}'; \`$0 leave\` undoes the join of this host" ;;
esac
