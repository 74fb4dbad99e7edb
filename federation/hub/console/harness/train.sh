#!/bin/sh
# Logs 1,000 steps as a trainer would: `train.sh --lr RATE --batch SIZE`. Large batches and a rate of 0 fail.
set -eu
printf '\033[32mLoading\033[0m the data\n 10%%\r 50%%\r100%%\n'
fail() {
    printf 'Traceback (most recent call last):\n  File "train.py", line 41, in step\n\033[31m%s\033[0m\n' "$1"
    exit 1
}
[ "$4" -lt 512 ] || fail "torch.OutOfMemoryError: CUDA out of memory. Tried to allocate $4 MiB"
[ "$2" != 0 ] || fail 'ValueError: the rate must be <b>positive</b>'
cd "$MUSTER_OUTPUT"
awk -v rate="$2" -v batch="$4" 'BEGIN {
    srand(rate * 10000 + batch)
    for (step = 1; step <= 1000; step++) {
        loss = 2.3 * exp(-step * rate) + 1 / batch
        printf "{\"step\": %d, \"loss\": %g, \"grad_norm\": %g", step, loss * (0.85 + 0.3 * rand()), sqrt(loss) * (4 + rand())
        if (step % 50 == 0) printf ", \"eval_loss\": %g, \"accuracy\": %g", loss, 1 - loss / 2.6
        print "}"
    }
}' >metrics.jsonl
mkdir model
printf '{\n  "lr": %s,\n  "batch": %s\n}\n' "$2" "$4" | tee config.json >model/weights
