# shellcheck shell=bash source=/dev/null
# The column of a machine with images, under the uid of a team. Arguments select rows.
export MORE_FIELDS='uidRange: {first: 200000, last: 200099},'
. "$CHECKOUT/e2e/shell/features/columns/images.sh"
