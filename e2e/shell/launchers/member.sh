# shellcheck shell=bash source=/dev/null disable=SC2034
# A hub, and the machine `box` with four simulated GPUs.
. "$CHECKOUT/e2e/shell/prelude.sh"
. "$CHECKOUT/e2e/shell/launchers/steps.sh"
PLACE=(--region box)

# start_machine NAME
start_machine() {
    write_entry "$1" 'nodes: [{count: 1, cpu: 8, memory: 16Gi, gpu: {model: H100, count: 4}}]'
    launch_agent "$1"
    until_ready "$1"
}

launch_hub
cordon_simulated_member
start_machine box
