# shellcheck shell=bash
# One researcher's day with Hugging Face's Trainer: a sweep fails in part, is examined and fixed, and its best run is
# repeated and becomes a model.

mkdir project corpus
cp "$CHECKOUT/e2e/shell/daily/trainers/study.py" project/train.py
"$TOOLS/python" "$CHECKOUT/e2e/shell/daily/tiny_model.py" tiny
muster model register base --from tiny
cp "$CHECKOUT/LICENSE" corpus/text
muster dataset add corpus corpus
commit_all project

HF_TOKEN=hf_private refuses 'IndexError' muster run --name tune --label study=context --workdir project \
    --data corpus --model base@1 --secret-env HF_TOKEN -e HF_HUB_OFFLINE=1 --checkpoint-dir out --checkpoint-settle 1s \
    --sweep lr=0.0001,0.01 --sweep context=32,128 --parallelism 2 -- python train.py '{lr}' '{context}'
muster history
prints 'tune:1 +Failed' muster history

# The copy resumes at the last checkpoint, so the debugger reaches the error without training again.
muster outputs tune --checkpoint --to before
muster debug tune -- python -m pdb -c continue train.py '{lr}' '{context}' >examined 2>&1 <<'END'
p "positions", int(input.max()), len(weight)
p open("progress.txt").read()
END
cat examined
prints "resuming from out/checkpoint-20.*'positions', 127, 64.*trained.ntrained" cat examined
muster outputs tune --checkpoint --to after
diff --recursive before after

sed -i 's/rows(context)/rows(min(context, model.config.n_positions))/' project/train.py
commit_all project
commit=$(git -C project rev-parse HEAD)
muster rerun tune --name fixed --workdir project --sweep context=128
muster history --label study=context --sort eval/loss
muster curves tune fixed --tag train/loss
best=$(muster history --label study=context --sort eval/loss --limit 1 -o name)
prints '^(tune:2|fixed:1)$' echo "$best"
[ "$best" = fixed:1 ] || commit=$(git -C project rev-parse HEAD~)

rm -r project corpus tiny
muster rerun "$best" --name again --output again
muster outputs "${best%:*}" --index "${best#*:}" --to best
cmp best/*/model.safetensors again/*/model.safetensors
muster outputs fixed --index 0 --to other
refuses differ cmp other/*/model.safetensors again/*/model.safetensors

muster model register tuned --from job/again
muster model lineage tuned@1 | tee lineage
for part in 'python train.py' lr=0.01 "$commit" corpus base; do
    grep -F "$part" lineage
done
refuses '' grep hf_private lineage
