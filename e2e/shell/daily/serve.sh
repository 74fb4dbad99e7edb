# shellcheck shell=bash
# `muster serve` with repositories that are gated, damaged or too large, and a service that sleeps and wakes.

# shellcheck source=/dev/null
. "$CHECKOUT/e2e/shell/daily/serving.sh"
python3 "$DAILY/model_hub.py" >hub.log &
eventually test -s hub.log
HF_ENDPOINT=$(head -1 hub.log)
export HF_ENDPOINT
small_runtime

refuses 'missing or private' muster serve hf://lab/missing
refuses 'take 140.00 GiB, and 1 x NVIDIA-L4 has 24.00 GiB' muster serve hf://lab/huge --gpus L4:1
refuses 'no such runtime' muster serve hf://lab/good --runtime absent
refuses 'no member can ever' muster serve hf://lab/good --gpus 1000
muster serve --spread hf://lab/good --plan
kubectl create quota none --hard requests.nvidia.com/gpu=0
refuses 'more than the whole quota.*ResourceQuota none to 1' muster serve hf://lab/good --detach
kubectl delete quota none
refuses 'raise store.namespaceMib' muster serve hf://lab/huge --gpus 0
refuses '^$' grep model.safetensors hub.log
refuses 'model.safetensors differs from its published hash' muster serve hf://lab/damaged
refuses 'gated; accept its terms.*--secret' muster serve hf://lab/gated
refuses '^$' grep gated <(kubectl get jobs -o name)
prints 'no models' muster model list

kubectl create secret generic hf --from-literal=HF_TOKEN=$'hf_right\n'
muster serve hf://lab/gated --secret hf --name chat --idle 1s 2>&1 >client.sh | tee news
refuses '^$' grep -e checkpoint -e '0 of 0' news
prints '"first ' bash client.sh
refuses '^$' grep -e pytorch_model -e 'safetensors client' hub.log
downloads=$(wc -l <hub.log)
prints 'chat@1 already has lab/gated at c{40}' muster model register chat --from hf://lab/gated
test "$(wc -l <hub.log)" = "$downloads"
prints listening muster logs isvc/chat

# It frees its GPU, stays ready, and only a caller with the right wakes it.
eventually replicas chat 0
prints asleep muster services chat
prints 'next request wakes it' muster why isvc/chat
kubectl wait isvc/chat --for condition=Ready --timeout 0
prints '"kind": "InferenceService"' muster wait isvc/chat -o json
refuses '"absent" not found' muster wait isvc/absent
OPENAI_API_KEY=$(printf '%064d' 0) prints 'revoked.*muster auth key.* 401$' chat chat
prints 'below /v1.* 401$' call chat/completions -d '{}'
prints 'x-api-key. holds no key' curl -s -H 'x-api-key: wrong' "$GATEWAY/v1/messages" -d '{"model": "chat"}'
prints ' 401$' curl -s -w ' %{http_code}' "$GATEWAY/$TEAM/chat/"
prints ' 404$' chat other/chat
prints '^0$' kubectl get deployment chat-predictor -o 'jsonpath={.spec.replicas}'

# A crowd waits for it, and does not overrun the server's backlog of 5.
call 'v1/chat/completions?[1-100]' --parallel --parallel-immediate --parallel-max 100 -w '%{http_code}\n' \
    -d '{"model": "chat", "messages": [{"content": "one"}]}' >crowd
test "$(grep -c '200$' crowd)" = 100
prints '"first ' cat crowd

# A replica that never loads keeps a request only as long as the service's timeout, and everybody learns why.
touch loading-chat
predictor chat '"timeout": 5'
eventually prints 'probe.*503' muster why isvc/chat
eventually prints 'Unhealthy.*503' kubectl get events
eventually prints 'server_error.* 503$' chat chat
prints 'probe.*503' chat chat
rm loading-chat
eventually prints ' 200$' chat chat

kubectl annotate isvc chat serving.kserve.io/stop=true
eventually replicas chat 0
prints ' 503$' chat chat
replicas chat 0

refuses 'again and again.*no such tokenizer' muster serve model://chat@1 --name broken --image any --command -- sh -c 'echo no such tokenizer; exit 3'
refuses 'again and again' muster wait isvc/broken
eventually prints 'replica: broken-[a-z0-9-]+: program: CrashLoopBackOff' muster services broken -n "$TEAM"

# During a download, each command says what it resets or leaves behind.
touch hold
muster serve hf://lab/slow --min-replicas 3 --spread --detach
prints 'resets --min-replicas .was 3., --spread; repeat' muster serve hf://lab/slow --max-replicas 4 --detach
eventually prints "runs no Pod; see .muster why isvc/slow -n $TEAM" muster services slow -n "$TEAM"
refuses 'isvc/slow is not ready after 2 s' muster wait isvc/slow --timeout 2s
prints 'model slow goes on; .muster delete job hf-fetch-slow' muster delete isvc slow
rm hold
