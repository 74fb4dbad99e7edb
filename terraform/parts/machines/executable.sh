#!/bin/bash
# The steps of boot.sh that install `muster` and make the helper image. main.tf joins both files into one script.
#
#   hub or muster_url -> control machine -> GPU machines

# The control machine serves its executable at this port, and has its SHA-256 in this annotation of its Node.
EXECUTABLE_PORT=7461
EXECUTABLE_KEY=muster.sh/executable
HELPER_ARCHIVE=/var/lib/muster-helper.tar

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
    install muster /usr/local/bin
    or_say "muster does not start" /usr/local/bin/muster --version ||
        fail "muster needs another architecture or a newer glibc: set muster_url to a build for $(uname -m) and $(getconf GNU_LIBC_VERSION)"
}

share_muster() {
    service muster-executable "systemd-socket-activate --listen $EXECUTABLE_PORT --accept --inetd cat /usr/local/bin/muster" User=nobody
    kubectl annotate node "$NODE" "$EXECUTABLE_KEY=$(digest muster)"
}

# The image has the same content as that of packaging/image.
make_helper_image() {
    local file files
    mapfile -t files < <(ldd /usr/local/bin/muster | grep -o '/[^ ]*')
    for file in /usr/local/bin/muster "${files[@]}" /etc/ssl/certs/ca-certificates.crt; do
        install -D "$file" "root$file"
    done
    mkdir -m 1777 root/tmp
    install -m 644 /dev/stdin root/etc/passwd <<<'nonroot:x:65532:65532::/tmp:/sbin/nologin'
    tar -cf layer.tar -C root .
    cat >config.json <<END
{"os": "linux", "architecture": "$(dpkg --print-architecture)", "rootfs": {"type": "layers", "diff_ids": ["sha256:$(digest layer.tar)"]},
 "config": {"User": "65532", "Env": ["PATH=/usr/local/bin"], "Entrypoint": ["muster"]}}
END
    printf '[{"Config": "config.json", "RepoTags": ["%s"], "Layers": ["layer.tar"]}]' "$HELPER_IMAGE" >manifest.json
    tar -cf $HELPER_ARCHIVE manifest.json config.json layer.tar
}

# The label keeps the kubelet from collecting the image. Debian 12's containerd ignores it, so `watch` repeats this step.
keep_helper_image() {
    local pin=io.cri-containerd.pinned
    [ -z "$(ctr -n k8s.io images list -q "name==$HELPER_IMAGE,labels.\"$pin\"==pinned")" ] || return 0
    ctr -n k8s.io images import $HELPER_ARCHIVE || return
    ctr -n k8s.io images label "$HELPER_IMAGE" $pin=pinned
}
