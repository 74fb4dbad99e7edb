# shellcheck shell=bash
# Exports a hub, makes two others equal to it, and prunes. security/oidc.rs signs in through an OidcProvider.
# shellcheck source=/dev/null
. "$CHECKOUT/e2e/shell/prelude.sh"

use() {
    export KUBECONFIG=$HOME/$1/hub/kubeconfig
    eventually grep -qs '"ready": true' "$1/hub/up.json"
}
equals() {
    muster export 2>/dev/null | diff "$1" -
}
# without NAME: prints the export without the objects that have this name or namespace.
without() {
    awk -v RS='---\n' -v name="$1" 'NF && $0 !~ "\n  name(space)?: " name "\n" { printf "---\n%s", $0 }' git/hub.yaml
}
prune() {
    muster apply --prune -f "$@"
}

for hub in first second third; do
    mkdir $hub
    (cd $hub && MUSTER_TERRAFORM=/nowhere launch_hub)
done
# One text serves as the provider's discovery document and as its keys.
issuer=https://127.0.0.1:8443
mkdir -p provider/.well-known
echo "{\"issuer\": \"$issuer\", \"jwks_uri\": \"$issuer/keys\", \"keys\": []}" |
    tee provider/keys >provider/.well-known/openid-configuration
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.crt -subj /CN=id \
    -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
(cd provider && exec openssl s_server -quiet -WWW -accept 127.0.0.1:8443 -cert ../tls.crt -key ../tls.key) &

echo '== The generated files of two teams combine in kustomize'
use first
mkdir teams
for team in cv nlp; do
    muster team add $team --member "$team-user" --dry-run >teams/$team.yaml
    muster queue create $team --gpus 8 --borrow --default -n $team --dry-run >>teams/$team.yaml
done
echo 'resources: [cv.yaml, nlp.yaml]' >teams/kustomization.yaml
kubectl apply -k teams
muster run --name borrower -n cv --gpus 8 --nodes 2 --dry-run -- true |
    kubectl patch --local -f - -o yaml -p 'spec: {template: {metadata: {annotations: {muster.sh/simulated-seconds: "900"}}}}' |
    kubectl create -n cv -f -
kubectl kustomize teams | prints 'pricebook.muster.sh/default pruned' prune - --dry-run
refuses 'kubectl kustomize' prune teams

echo '== A folder is applied in the order of its dependencies'
settings=$CHECKOUT/e2e/shell/configuration
prints 'budget.muster.sh/team created .dry run' muster apply -f "$settings" --dry-run
muster apply -f "$settings"
prints 'budget.muster.sh/team unchanged' prune "$settings" -f teams/cv.yaml -f teams/nlp.yaml --dry-run
muster auth oidc set --issuer $issuer --audience hub --ca-file tls.crt --required-claim hd=example.com
muster cluster taint planned new=true:NoSchedule
muster queue stop nlp
muster user disable mallory
muster chaos stop
kubectl label clustertrainingruntime/torch-distributed clusterrole/muster:auditor edited=yes
kubectl create secret generic chat -n lab --from-literal url=hidden

echo '== An export has the settings, and names the rest'
mkdir git
muster export >git/hub.yaml 2>notes
prints 'PriceBook fed.*jobs.*secrets.*mallory is disabled.*chaos' cat notes
prints 'muster:auditor.*hd: example.com.*NoSchedule.*stopPolicy: Hold.*torch-distributed' cat git/hub.yaml
refuses '' grep -E '^status|^kind: (Secret|Job|Gateway)|uid:|last-applied|declared|lastRead|vllm|muster:operator' git/hub.yaml
sed -n 's/^kind: //p' "$settings/settings.yaml" | xargs -I KIND grep -qx 'kind: KIND' git/hub.yaml
prune git >lines
refuses '' grep -v unchanged lines

echo '== A new hub becomes equal, with either tool'
use second
muster export >new.yaml
prints 'lab: budget.muster.sh/team created .dry run' prune git --dry-run
sed 's/"5000"/"-1"/' git/hub.yaml | refuses monthlyLimit prune - --dry-run
equals new.yaml
prune git
equals git/hub.yaml
prints "issuer: .?$issuer" muster auth oidc show
use third
kubectl apply -f git
equals git/hub.yaml

echo '== Pruning leads back to a new hub'
kubectl delete -n lab sa,cm,placements,networkpolicies,resourceclaimtemplates,trainingruntimes,servingruntimes --all
prune new.yaml
equals new.yaml

echo '== Edits by hand are undone, but not by a dry run or after an error'
use first
kubectl patch budget team -n lab --type merge -p '{"spec": {"warnAtPercent": 5}}'
kubectl annotate namespace/lab cluster/sim-001 note=hand
kubectl delete priorityclass high
kubectl create priorityclass high --value 1
kubectl create clusterrolebinding fleet --clusterrole fleet --user eve
muster team add extra --member eve >/dev/null
muster export >edited.yaml
prints 'high replaced.*value: 1 -> 777.*warnAtPercent: 5 -> <none>.*namespace/extra pruned' prune git --dry-run
equals edited.yaml
sed 's/value: 777/value: 2000000000/' git/hub.yaml | refuses 'nothing was pruned' prune -
kubectl get namespace/extra priorityclass/high

echo '== Only administrators change single sign-on, and only to settings that work'
refuses forbidden kubectl --as eve patch oidcprovider hub --type merge -p '{"prefix": ""}'
refuses forbidden kubectl --as eve delete oidcprovider hub
refuses 'is not known' kubectl patch oidcprovider hub --type merge -p '{"spec": {"prefix": ""}}'
refuses 'nothing was changed' kubectl patch oidcprovider hub --type merge -p "{\"issuer\": \"$issuer/other\"}"
prune git
equals git/hub.yaml

echo '== Work, data, members and access stay'
without cv | refuses 'it has jobs.*Namespace cv .* holds jobs' prune -
without lab | refuses 'Namespace lab .* holds secrets' prune -
without sim-001 | prints 'Cluster sim-001 .* stays' prune -
without web-images | prints 'Dataset default/web-images .* stays' prune -
muster user add grace >ops.kubeconfig
without ops | refuses 'grace needs a ClusterRoleBinding' prune - --kubeconfig ops.kubeconfig
prune git --kubeconfig ops.kubeconfig >/dev/null
sed '/^---/d' git/hub.yaml | refuses 'duplicate field "apiVersion" in line' prune -
mkdir broken
refuses 'no .yaml' prune broken
cp new.yaml broken
ln -s nowhere broken/link
refuses broken/link prune broken
ln -sfn . broken/link
refuses 'folders deep' prune broken
rm broken/link
touch broken/cut.yaml
refuses 'cut.yaml: no objects' prune broken
equals git/hub.yaml

echo '== A recreated Budget has the cost of running and of ended jobs'
cat >budget.yaml <<END
apiVersion: muster.sh/v1alpha1
kind: Budget
metadata: {name: month}
spec: {monthlyLimit: "0.01"}
END
spent_after_replace() {
    kubectl replace --force -f budget.yaml -n "$1" -o 'jsonpath={.status.spent}' | tail -1
}
cost() {
    muster cost -n cv --since "$(date -u +%Y-%m-01T00:00:00Z)" -o yaml | sed -n 's/^total: "\(.*\)"/\1/p'
}
before=$(cost)
awk "BEGIN { exit !($before > 0.01 && $(spent_after_replace cv) >= $before) }"
muster cancel borrower -n cv
test "$(spent_after_replace cv)" = "$(cost)"
test "$(spent_after_replace nlp)" = 0.00
prints 'new jobs wait until' muster events -n cv
muster run --name next -n cv --gpus 1 --detach -- true
eventually prints 'Budget month is used up' muster why next -n cv
