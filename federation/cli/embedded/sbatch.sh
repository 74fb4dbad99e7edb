#!/bin/sh
# Runs the batch script in $1 by the interpreter $2 with its option $3, and keeps the files that it writes as outputs.

# Slurm runs a script on its first node only.
[ "${MUSTER_RANK:-0}" = 0 ] || exit 0
own=$PWD/.muster-sbatch
mkdir -p "$own" && printf '%s' "$1" >"$own/script" || exit
interpreter=$2 option=$3
shift 3
export SLURM_SUBMIT_DIR="$PWD"
if [ -n "${MUSTER_BATCH_ID-}" ]; then
    node=$(uname -n) id=$((MUSTER_BATCH_ID + ${JOB_COMPLETION_INDEX:-0}))
    export SLURM_JOB_ID="$id" SLURM_JOBID="$id" SLURM_JOB_NODELIST="$node" SLURM_NODELIST="$node" SLURMD_NODENAME="$node"
fi
changed=-cnewer
find "$own/script" "$changed" "$own/script" >/dev/null 2>&1 || changed=-newer
# The times of files advance in ticks, and on some shared disks only with a write.
until echo >"$own/tick" && [ -n "$(find "$own/tick" -newer "$own/script")" ]; do [ -s "$own/tick" ] || exit; done

# The script's commands inherit the writing end of a pipe, which so tells when the last of them has ended.
# shellcheck disable=SC2094
if mkfifo "$own/alive" 2>/dev/null; then exec 8<>"$own/alive" 9<"$own/alive"; else exec 9</dev/null; fi
"$interpreter" ${option:+"$option"} "$own/script" "$@" 9<&- &
script=$! stopped=
exec 8>&-
trap 'interrupted=1 stopped=1; kill -s TERM $script 2>/dev/null' TERM
for signal in HUP INT QUIT USR1 USR2 URG XCPU; do
    # shellcheck disable=SC2064
    trap "interrupted=1; kill -s $signal $script 2>/dev/null" "$signal"
done
while interrupted=; do
    wait "$script"
    code=$?
    [ -n "$interrupted" ] || break
done
# A stop ends the script's shell at once, while its program still saves.
while [ -n "$stopped" ] && interrupted= && { read -r _ <&9 || [ -n "$interrupted" ]; }; do :; done

# shellcheck disable=SC2016
keep='for file; do
    mkdir -p "$0/${file%/*}" && { ln -f "$file" "$0/$file" 2>/dev/null || cp -pP "$file" "$0/$file"; } || exit
done'
cd "${own%/*}" && find . \( -name .muster-sbatch -o -name __pycache__ -o -name .venv \) -prune \
    -o \( -type f -o -type l \) "$changed" "$own/script" -exec sh -c "$keep" "$MUSTER_OUTPUT" {} + && exit "$code"
echo "muster: cannot keep the files that the script wrote" >&2
exit 1
