#!/bin/bash
# run.sh COLUMN MEMBER [ROW]...: runs scenarios.sh on a member, and compares each result with that column of table.txt.
# It prints one line for each row, and the log of a row that differs. The exit code is then 1.
#
#   PATH        has muster, kubectl, ssh and curl
#   KUBECONFIG  is the absolute path of an administrator's file. The hub has a gateway, as `muster up` starts one.
#               The context's namespace belongs to this script, which deletes its jobs after each row.
#   MEMBER      is ready, alone in its region, and has room for two pods with GANG_GPUS GPUs and 0.1 CPUs each.
#               A pool must keep it while it is idle, and during the last row, which drains it for a moment.
#   IMAGE       has sh and busybox on its PATH, but no ssh, and needs no pull secret
#   HAS_DIGESTS is set if the member pulls IMAGE from a registry, and so must report its digest
#   GANG_GPUS   is 1 by default. A whole Node's count spreads the gang over two Nodes.
#   PATIENCE    is the limit of each wait in seconds, by default 180
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
column=${1:?name a column}
export MEMBER=${2:?name a member} IMAGE=${IMAGE:?name an image} GANG_GPUS=${GANG_GPUS:-1} PATIENCE=${PATIENCE:-180}

# Prints the column's lines as `ROW CELL`.
cells() {
    awk -F ' *[|] *' -v column="$column" '
        /^#/ { next }
        $1 == "row" { for (field = 2; field < NF; field++) if ($field == column) chosen = field; next }
        chosen { print $1, $chosen }' "$here/table.txt"
}

# check ROW CELL
check() {
    local began=$SECONDS folder
    folder=$(mktemp -d -p "$work")
    # The scenario needs a process of its own, because bash ignores `set -e` within a condition.
    if env --chdir "$folder" bash "$here/cell.sh" "$1" "$2" </dev/null >"$folder.log" 2>&1; then
        echo "$column/$1: $2 ($((SECONDS - began)) s)"
        return
    fi
    echo "$column/$1: FAILED, the table says: $2"
    sed 's/^/    /' "$folder.log"
    return 1
}

rows=("${@:3}")
[ $# -gt 2 ] || mapfile -t rows < <(cells | cut -d ' ' -f 1)
: "${rows[0]:?the table has no column $column}"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
status=0
for row in "${rows[@]}"; do
    cell=$(cells | sed -n "s/^$row //p")
    check "$row" "${cell:?the table has no cell $column/$row}" || status=1
done
exit $status
