# shellcheck shell=bash disable=SC2016
# OpenSSH's programs against a pod that has no server.

mkdir -p project 'tree/a b/empty'
touch project/code
head -c 3000000 /dev/urandom >tree/weights
echo 'echo ran' >"tree/a b/it's -é"
chmod 755 "tree/a b/it's -é"
muster run --name dev --workdir project --env RANK=7 --detach -- sh -c "$IDLE"
muster ssh --config >>.ssh/config
eventually within dev true

prints '^7 code$' muster ssh job/dev -- 'echo $RANK $(ls)'
printf 'a\nb\n' | prints '^2$' muster ssh job/dev -- wc -l
prints '^out$' sh -c 'ssh dev.muster "echo out; echo error >&2" 2>/dev/null'
prints '127$' sh -c 'ssh dev.muster no-such-program; echo $?'
prints '^terminal' ssh -tt dev.muster 'test -t 0 && echo terminal'
refuses 'not found' ssh gone.muster true

# A dot in a job's name starts no namespace.
muster run --name llama-3.1 --env RANK=3 --detach -- sh -c "$IDLE"
eventually prints '^3$' ssh llama-3.1.muster 'echo $RANK'
prints '^3$' ssh "llama-3.1.$TEAM.muster" 'echo $RANK'
prints '^3$' muster ssh llama-3.1 -- 'echo $RANK'
refuses '"llama-3" not found.*"llama-3.2" not found' ssh llama-3.2.muster true

# Editors start ssh without the user's variables, pipe a script into it, and leave a server behind.
echo 'sh -c "until test -e ping; do sleep 0.2; done; touch pong" >/dev/null 2>&1 &' | env -u KUBECONFIG ssh -T "dev.$TEAM.muster"
eventually ssh dev.muster 'touch ping; test -e pong'

echo 'put .ssh/config /dev/full' | refuses 'close remote|write remote' sftp -b - dev.muster
scp -rp tree dev.muster:
prints ran ssh dev.muster './tree/a*/it*'
scp -r dev.muster:tree back
diff -r tree back
ssh dev.muster 'exec cat >piped' <tree/weights
ssh dev.muster cat piped | cmp - tree/weights
# Input piles up before a command that reads late.
head -c 40000000 /dev/zero | prints '^40000000$' ssh dev.muster 'sleep 3; wc -c'
refuses 'No such file' scp dev.muster:missing .
ssh dev.muster 'head -c 100001 tree/weights >half'
printf '%s\n' 'reput tree/weights half' 'rename half whole' 'get whole' 'rm whole' | sftp -b - dev.muster
cmp whole tree/weights

# Many sessions and a forwarded port share one connection.
port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
ssh -MS control -L "$HOME/web:localhost:$port" dev.muster "busybox httpd -f -p 127.0.0.1:$port" &
eventually curl -fsS --unix-socket web -o served http://pod/tree/weights
cmp served tree/weights
seq 8 | xargs -P 8 -n 1 ssh -S control dev.muster echo | prints '^8$' wc -l
ssh -S control -O exit dev.muster
prints "no-such-program.*port $port" muster audit -o json

# A user who may only look gets no shell.
kubectl create serviceaccount viewer
kubectl create rolebinding viewer --clusterrole view --serviceaccount "$TEAM:viewer"
cp kubeconfig viewer
kubectl --kubeconfig viewer config set-credentials viewer --token "$(kubectl create token viewer)"
kubectl --kubeconfig viewer config set-context --current --user viewer
KUBECONFIG=viewer refuses pods/exec muster ssh job/dev -- true
# This user may not even look into the namespace `1`.
KUBECONFIG=viewer refuses pods/exec muster ssh llama-3.1.muster -- true
