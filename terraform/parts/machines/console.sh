#!/bin/sh
# console.sh COMMAND: prints the consoles of machines that run boot.sh, for `member.sh console`.
#
# Each line of standard input is NAME ID. The shell command COMMAND prints the console of the machine whose ID is $1.
# The hub shows only the last lines, so those of boot.sh follow all others, and failed machines come last.
set -eu
export LC_ALL=C
consoles=$(mktemp -d)
trap 'rm -rf "$consoles"' EXIT

# The hub waits for 60 s. The control machine is read first, and a refusal takes the place of a console.
read_consoles() {
    # shellcheck disable=SC2016
    read_one='sh -c "$1" sh "$4" >"$2/$3" 2>&1 || true'
    sort -r | timeout 40 xargs -r -n 2 -P 8 sh -c "$read_one" sh "$1" "$consoles" ||
        echo "some consoles were not read in time"
}

plain() {
    sed 's/\x1b\[[0-9;?]*[A-Za-z]//g' "$1" | tr -cd '\n -~' | grep .
}

last_lines() {
    plain "$1" | awk '!seen[$0]++' | tail -n 60
}

# A cloud may repeat each line with a prefix, and retries repeat their reasons.
own_lines() {
    plain "$1" | grep -o 'muster-machine: .*' | awk '!seen[$0]++' | tail -n 5
}

# Rank 0 is a machine that is ready, 1 one that is within a step, and 2 one that has reported a problem.
rank() {
    case $(own_lines "$1" | tail -n 1) in
    'muster-machine: ready') echo 0 ;;
    'muster-machine: step '* | 'muster-machine: waiting '*) echo 1 ;;
    *) echo 2 ;;
    esac
}

# A failed program gives its reason just before the error of boot.sh.
summary() {
    if [ "$(rank "$1")" != 2 ]; then
        own_lines "$1" | tail -n 1
    elif [ -z "$(own_lines "$1")" ]; then
        plain "$1" | tail -n 3
    else
        plain "$1" | grep -m 1 -B 3 'muster-machine: error' | grep -v 'muster-machine: ' || true
        own_lines "$1"
    fi
}

read_consoles "$1"
cd "$consoles"
machines=$(ls)
for machine in $machines; do
    last_lines "$machine" | sed "s/^/$machine: /"
done
for machine in $machines; do
    echo "$(rank "$machine") $machine"
done | sort | while read -r _ machine; do
    summary "$machine" | sed "s/^/$machine: /"
done
