#!/bin/bash
# The steps of boot.sh that install programs: Kubernetes, the container runtime, `muster` and the helper image.
# main.tf joins both files into one script.
#
#   muster: hub or muster_url -> control machine -> GPU machines

# The control machine serves its executable at this port, and has its SHA-256 in this annotation of its Node.
EXECUTABLE_PORT=7461
EXECUTABLE_KEY=muster.sh/executable
HELPER_ARCHIVE=/var/lib/muster-helper.tar
PIN_LABEL=io.cri-containerd.pinned
# Docker has a containerd too, so this one shares no file with it.
RUNTIME_ROOT=/var/lib/muster-containerd
RUNTIME_STATE=/run/muster-containerd
export CONTAINERD_ADDRESS=$RUNTIME_STATE/containerd.sock

missing_packages() {
    command -v containerd >/dev/null || echo containerd
    command -v iptables >/dev/null || echo iptables
    command -v curl >/dev/null || echo curl
    [ -e /etc/ssl/certs/ca-certificates.crt ] || echo ca-certificates
    [ -x /usr/lib/cni/bridge ] || echo containernetworking-plugins
}

install_programs() {
    local missing program url
    mapfile -t missing < <(missing_packages)
    ((${#missing[@]} == 0)) || retry install_packages "${missing[@]}"
    for program in kubeadm kubelet kubectl; do
        url=$KUBERNETES_URL/$KUBERNETES/bin/linux/$(dpkg --print-architecture)/$program
        retry get_public "$url.sha256" sha256
        download "$url" "$(cat sha256)" "$program"
        install "$program" "$BIN"
    done
}

# CUDA images set NVIDIA_VISIBLE_DEVICES=all. The runtime must ignore it, and take the device plugin's mounts instead.
# That would break `docker run --gpus`, so wrappers give NVIDIA's programs another configuration, as NVIDIA's operator does.
wrap_nvidia_runtime() {
    local runtime hook advice="the image has no container runtime for this machine; use one with NVIDIA's toolkit"
    runtime=$(command -v nvidia-container-runtime) || fail "$advice"
    hook=$(command -v nvidia-container-runtime-hook) || fail "$advice"
    put "$1/config.toml" <<END
accept-nvidia-visible-devices-envvar-when-unprivileged = false
accept-nvidia-visible-devices-as-volume-mounts = true
[nvidia-container-runtime-hook]
path = "$1/nvidia-container-runtime-hook"
END
    printf '#!/bin/sh\nXDG_CONFIG_HOME=%s exec %s "$@"\n' "${1%/*}" "$runtime" | install /dev/stdin "$1/runtime"
    printf '#!/bin/sh\nexec %s -config %s "$@"\n' "$hook" "$1/config.toml" | install /dev/stdin "$1/nvidia-container-runtime-hook"
}

# containerd 2 reads this version of the configuration too.
configure_containerd() {
    put "$ETC/containerd.toml" <<END
version = 2
root = "$RUNTIME_ROOT"
state = "$RUNTIME_STATE"
imports = []
[grpc]
address = "$CONTAINERD_ADDRESS"
[plugins."io.containerd.internal.v1.opt"]
path = "$RUNTIME_ROOT/opt"
[plugins."io.containerd.nri.v1.nri"]
disable = true
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "registry.k8s.io/pause:3.10.1"
netns_mounts_under_state_dir = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
conf_dir = "$ETC/cni"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
BinaryName = "$1"
Root = "$RUNTIME_STATE/runc"
SystemdCgroup = true
END
}

start_runtime() {
    local runtime=runc
    if runs_jobs; then
        wrap_nvidia_runtime "$ETC/nvidia-container-runtime"
        runtime=$ETC/nvidia-container-runtime/runtime
    fi
    configure_containerd "$runtime"
    allow_forwarding
    # systemd knows a container's devices only by their links in /dev/char, which NVIDIA's driver does not make.
    service muster-containerd "$(command -v containerd) --config $ETC/containerd.toml" \
        'ExecStartPre=-nvidia-ctk system create-dev-char-symlinks --create-all' \
        Type=notify Delegate=yes KillMode=process TasksMax=infinity LimitNOFILE=1048576 LimitMEMLOCK=infinity OOMScoreAdjust=-999
    # Without this folder, the kubelet logs an error every second.
    mkdir -p /etc/kubernetes/manifests
    service kubelet "$BIN/kubelet --config=/var/lib/kubelet/config.yaml \$KUBELET_KUBEADM_ARGS \
        --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --kubeconfig=/etc/kubernetes/kubelet.conf" \
        EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env '[Unit]' After=muster-containerd.service
}

# The trusted file is written from the checked bytes, so the answer cannot add a second certificate.
trust_authority() {
    sed '/^-----/d' answer | base64 -di >authority.der
    if [ "sha256:$(digest authority.der)" != "$CA_PIN" ]; then
        echo "it is another hub, or an older release"
        return 1
    fi
    printf '%s\n' '-----BEGIN CERTIFICATE-----' "$(base64 -w 64 authority.der)" '-----END CERTIFICATE-----' >authority.pem
}

# Only replicas have server certificates of this authority. All have the name `muster`, but may lack that of the URL.
# Without --capath, curl would also trust the system's roots. An older release answers with an empty body.
download_from_replica() {
    or_say "cannot get the hub's authority from $1; check hub_url and the firewalls" \
        get --insecure --max-time 20 --max-filesize 65536 -o answer "$1/boot/authority/$CA_PIN" || return
    or_say "$1 did not send the pinned authority" trust_authority || return
    or_say "cannot download muster from $1" get --cacert authority.pem --capath /dev/null \
        --connect-to "::${1#https://}" -o muster "https://muster/boot/muster/$MEMBER" || return
    [ -s muster ]
}

# A broken download begins anew, because the next answer may come from another release.
download_from_hub() {
    local url urls
    IFS=', ' read -ra urls <<<"$JOIN_URL"
    for url in "${urls[@]}"; do
        rm -f answer muster
        download_from_replica "${url%/}" && return
    done
    return 1
}

# The helpers must have the agent's version, and the hub may have been upgraded since the control machine's download.
download_from_control() {
    timeout 5m cat <"/dev/tcp/$CONTROL/$EXECUTABLE_PORT" >muster || return
    [ "$(digest muster)" = "$(annotation $EXECUTABLE_KEY)" ]
}

install_muster() {
    if [ "$ROLE" != control ]; then
        retry download_from_control
    elif [ -n "$MUSTER_URL" ]; then
        download "$MUSTER_URL" "$MUSTER_SHA256" muster
    else
        retry download_from_hub
    fi
    install muster "$BIN"
    or_say "muster does not start" "$BIN/muster" --version ||
        fail "muster needs another architecture or a newer glibc: set muster_url to a build for $(uname -m) and $(getconf GNU_LIBC_VERSION)"
}

share_muster() {
    service muster-executable "systemd-socket-activate --listen $EXECUTABLE_PORT --accept --inetd cat $BIN/muster" User=nobody
    kubectl annotate node "$NODE" "$EXECUTABLE_KEY=$(digest muster)"
}

# The image has the same content as that of packaging/image.
make_helper_image() {
    local file files
    mapfile -t files < <(LD_LIBRARY_PATH=/lib/$(uname -m)-linux-gnu ldd "$BIN/muster" | grep -o '/[^ ]*')
    install -D "$BIN/muster" root/usr/local/bin/muster
    for file in "${files[@]}" /etc/ssl/certs/ca-certificates.crt; do
        install -D "$file" "root$file"
    done
    mkdir -m 1777 root/tmp
    install -m 644 /dev/stdin root/etc/passwd <<<'nonroot:x:65532:65532::/tmp:/sbin/nologin'
    tar -cf layer.tar --sort=name --mtime=@0 -C root .
    cat >config.json <<END
{"os": "linux", "architecture": "$(dpkg --print-architecture)", "rootfs": {"type": "layers", "diff_ids": ["sha256:$(digest layer.tar)"]},
 "config": {"User": "65532", "Env": ["PATH=/usr/local/bin"], "Entrypoint": ["muster"]}}
END
    printf '[{"Config": "config.json", "RepoTags": ["%s"], "Layers": ["layer.tar"]}]' "$HELPER_IMAGE" >manifest.json
    tar -cf $HELPER_ARCHIVE manifest.json config.json layer.tar
}

# The label keeps the kubelet from collecting the image.
import_helper_image() {
    ctr -n k8s.io images import $HELPER_ARCHIVE || return
    ctr -n k8s.io images label "$HELPER_IMAGE" $PIN_LABEL=pinned
}

# Debian 12's containerd ignores the label, so `watch` repeats this step.
keep_helper_image() {
    [ -n "$(ctr -n k8s.io images list -q "name==$HELPER_IMAGE,labels.\"$PIN_LABEL\"==pinned")" ] || import_helper_image
}
