# shellcheck shell=bash
# A followed log of a Deployment has the replicas of a rollout and their restarts once each, and ends with the last replica.

kubectl create deployment talk --image busybox -- \
    sh -c "trap exit TERM; echo \"says \${WORD-first}\"; until rm $PWD/crash 2>/dev/null; do sleep 0.2; done; exit 1"
muster logs -f deployment/talk >followed &
follower=$!
eventually prints 'says first' cat followed

kubectl set env deployment/talk WORD=second
kubectl rollout status deployment/talk --timeout 2m
eventually prints '\[talk-.*\] says second' cat followed
eventually prints '^[^ ]*$' kubectl get pods -o 'jsonpath={.items[*].metadata.name}'

touch crash
eventually prints 'says second.*says second' cat followed
eventually prints '^1$' kubectl get pods -o 'jsonpath={.items[0].status.containerStatuses[0].restartCount}'

# The follower learns of the restart no later than of this replica.
kubectl scale deployment talk --replicas 2
eventually prints '^2$' sh -c "grep 'says second' followed | sort -u | wc -l"
kubectl delete deployment talk
wait $follower
prints '^1$' grep -c 'says first' followed
prints '^3$' grep -c 'says second' followed
