# shellcheck shell=bash disable=SC2016
# A retry has the results of all indexes, and the jobs behind it can be retried onto it.

# Each index fails as often as its value says, and the last one then waits for the file `go`.
program='for try in $(seq $fails); do
    if mkdir "$0/$JOB_COMPLETION_INDEX-$try" 2>&-; then echo bad >$MUSTER_OUTPUT/score; exit 3; fi
done
until [ $fails != 2 ] || [ -e "$0/go" ]; do sleep 0.1; done
mkdir out; echo $fails${RANK+ with a rank} | tee $MUSTER_OUTPUT/score out/score saved/score'
show=(sh -c 'cd $MUSTER_INPUT_SCAN && echo $(grep . */score)')
all='0/score:1 1/score:0 2/score:2'

muster run --name scan --sweep fails=1,0,2 --keep out --checkpoint-dir saved --detach -- sh -c "$program" "$PWD"
muster run --name compare --input job/scan --detach -- "${show[@]}"
muster run --name report --after compare --detach -- echo reported
refuses 'job/report failed' muster wait report
refuses 'exit code 3' muster retry scan
muster retry scan-retry-1 --name again --output all &
eventually muster get job again

# A waiting reader keeps the earlier files in the store.
muster retry compare --detach
refuses 'uses these files' muster outputs scan --remove
touch go
wait $!
prints '^1 0 2 1 0 2 1 0 2$' echo "$(cat all/{0_fails=1,1_fails=0,2_fails=2}/score all/*/out/score all/*/saved/score | xargs)"
muster outputs again --index 1 --to one
prints '^1_fails=0$' ls one
muster model register first --from job/again:0
muster model get first@1 --to first
prints '^1$' cat first/score
refuses 'has no such index' muster model register none --from job/again --index 3

refuses 'name its retry, job/again' muster run --input job/scan -- true
prints "$all" muster logs -f job/compare-retry-1
prints reported muster retry report
prints "$all" muster rerun compare

# The copy of a retry has only its own indexes, under their original numbers.
muster rerun scan-retry-1 --name part
prints '0/score:1 2/score:2' muster run --input scan=job/part -- "${show[@]}"

# The results outlive the first Job.
muster delete job scan
for path in out saved; do
    prints "$all" muster run --input "scan=job/again:$path" -- "${show[@]}"
done

# No reader starts with a part of them.
muster outputs scan --remove
refuses 'lacks the files of index 1 from job/scan,' muster run --input job/again -- true
prints 'warning: job/again lacks the files of index 1' muster outputs again --list
muster outputs again --remove
prints 'fails=1' muster outputs scan-retry-1 --list
