# shellcheck shell=bash
# Each command of the FULL build either has the same help in the client-only build, or says that it is left out.
# shellcheck source=e2e/shell/prelude.sh
. "$CHECKOUT/e2e/shell/prelude.sh"
REFUSAL='this build has only the client'

# subcommands [WORD]...: lists the commands below a command of the full build.
subcommands() {
    "$FULL" "$@" --help | sed -n '/^Usage:/,/^\(Arguments\|Options\):/s/^  \([a-z][-a-z]*\)  .*/\1/p' | sed /^help$/d
}

# compare [WORD]...: prints the left-out commands from this one down.
compare() {
    local names name
    if ! muster "$@" --help >help.txt 2>&1; then
        prints "$*: $REFUSAL" cat help.txt
        echo "$*"
        return
    fi
    names=$(subcommands "$@")
    if [ -z "$names" ]; then
        "$FULL" "$@" --help | diff - help.txt >&2
    fi
    for name in $names; do
        compare "$@" "$name"
    done
}

prints 'client only' muster --version
prints 'declare-lost' muster completion bash
refuses "up: $REFUSAL" muster up
refuses "cluster join: $REFUSAL" muster cluster join lab --ssh localhost

# The manual's table names exactly these commands.
compare | sort >found.txt
sed -n '/^| Purpose | Commands/,/^$/p' "$CHECKOUT/docs/start/install.md" | grep -oP 'muster \K[-a-z ]+' | sort | diff - found.txt
