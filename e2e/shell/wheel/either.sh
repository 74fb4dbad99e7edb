#!/bin/bash
# Stands in for `muster` in the end-to-end tests: the full build sets up hubs and members, and the client does the rest.
work=$(dirname "$(realpath "$0")")
case "${1-} ${2-}" in
"up "* | "agent "* | "controller "* | "cluster join") exec "$work/full/bin/muster" "$@" ;;
*) exec "$work/client/bin/muster" "$@" ;;
esac
