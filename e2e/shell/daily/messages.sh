# shellcheck shell=bash
# A job has one name, and no message is about an image that its user did not choose.

{
    muster run --name plain --plan -- true
    muster run --name plain -- true
    muster wait plain
    muster why plain
} >said 2>&1
prints 'job/plain: now.*job/plain created.*job/plain: 1/1 done.*job/plain: Complete' cat said
muster run --name chosen --image busybox:1 -- echo chosen
prints '^chosen$' muster logs chosen
refuses 'pods "missing" not found' muster logs missing
# shellcheck disable=SC2016
refuses 'runs before the sweep sets it' muster run --sweep v=1,2 --setup 'echo $v' -- true
eventually prints 'image busybox:1 is ignored' muster events
muster events >>said
refuses '^$' grep -E "image( busybox)? is ignored|$TEAM/plain|Fence|waste" said

# Programs get the lines of kubectl.
prints '^job/plain cancelled' script --quiet --command 'muster cancel plain' /dev/null
prints '^job.batch/chosen deleted$' muster delete job chosen
