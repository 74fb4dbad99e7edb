# shellcheck shell=bash
# An unmodified Kueue with its webhooks, as a process beside a cluster. KUEUE names another build's folder.

# install_kueue NUMBER: the kinds of Kueue and of the jobs that it manages. No test needs their older versions.
install_kueue() {
    local home=kueue-$1 address=10.77.$1.1 tools
    tools=${KUEUE-$(dirname "$("$CHECKOUT/e2e/kube/build" --cache kueue kueue-kinds kueue-webhooks | tail -1)")}
    mkdir "$home"
    ln -s "$tools/kueue" "$home/kueue"
    on "$1" kubectl create namespace kueue-system
    on "$1" kubectl create --dry-run=client --validate=false -o json -f "$tools/kueue-crds" -f "$tools/kueue-kinds-crds" |
        jq 'del(.spec.conversion) | .spec.versions |= map(select(.storage))' | on "$1" kubectl create -f - >/dev/null
    on "$1" kubectl wait --for condition=Established crd --all >/dev/null

    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=kueue \
        -addext "subjectAltName=IP:$address" -keyout "$home/tls.key" -out "$home/tls.crt" 2>/dev/null
    on "$1" kubectl create --dry-run=client --validate=false -o json -f "$tools/kueue-webhooks" |
        jq --arg url "https://$address:9443" --arg ca "$(base64 -w0 "$home/tls.crt")" \
            '.webhooks[].clientConfig |= {url: ($url + .service.path), caBundle: $ca}' | on "$1" kubectl create -f -
}

# start_kueue NUMBER FILE: enables the integrations that a file of `muster team connect` lists. `$!` is its process.
start_kueue() {
    local home=kueue-$1 folder=CLUSTER_$1
    cat >"$home/config.yaml" <<END
apiVersion: config.kueue.x-k8s.io/v1beta2
kind: Configuration
namespace: kueue-system
health: {healthProbeBindAddress: '127.0.0.1:808$1'}
metrics: {bindAddress: '0'}
webhook: {host: 10.77.$1.1, port: 9443, certDir: $PWD/$home}
internalCertManagement: {enable: false}
leaderElection: {leaderElect: false}
multiKueue: {gcInterval: 2s}
featureGates: {VisibilityOnDemand: false}
$(sed -n 's/^#   //p' "$2")
END
    # Kueue reads the certificate of its metrics from a fixed path, so it gets an /etc of its own.
    # shellcheck disable=SC2016
    local private='mount -t tmpfs none /etc && mkdir -p /etc/kueue/metrics && ln -s "$0" /etc/kueue/metrics/certs && exec "$@"'
    unshare --mount sh -c "$private" "$PWD/$home" \
        "$home/kueue" --config "$home/config.yaml" --kubeconfig "${!folder}/kubeconfig" >>"$home/log" 2>&1 &
    printf '%s\n' 'apiVersion: kueue.x-k8s.io/v1beta2' 'kind: ResourceFlavor' 'metadata: {name: trial}' >"$home/trial.yaml"
    eventually on "$1" kubectl create --dry-run=server -o name -f "$home/trial.yaml"
}
