#!/bin/bash
# run.sh [STEP]...: tests the wheel and the client-only build. It needs root, micromamba, and the stage `build`.
#
# Without arguments, all steps run in the order below. Each leaves its results in WORK for the later ones. PROFILE is
# cargo's profile for the wheel.
CHECKOUT=$(realpath "${0%/*}/../../..")
# shellcheck source=e2e/shell/prelude.sh
. "$CHECKOUT/e2e/shell/prelude.sh"
HERE=$CHECKOUT/e2e/shell/wheel
CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/muster
WORK=${WORK:-$CACHE/wheel}
# The end-to-end tests whose subject is the client.
CLIENT_TESTS=(exec:: journey:: notebook:: run:: top::)

step_build() {
    rm -rf "$WORK/packages"
    CARGO_TARGET_DIR=$WORK/target cargo xtask dist --profile "${PROFILE:-dev}" --out "$WORK/packages"
}

step_file() {
    local wheels=("$WORK"/packages/muster_gpu-*-py3-none-manylinux_2_28_*.whl)
    install_into full "${wheels[0]}[hydra]"
    if [ ! -e "$WORK/libgcc/lib/libgcc_s.so.1" ]; then
        micromamba create --quiet --yes --override-channels --channel conda-forge --prefix "$WORK/libgcc" libgcc
    fi
    session full installed.sh
}

# pip builds the last commit. The flag gives the build that macOS gets.
step_git() {
    CARGO_TARGET_DIR=$WORK/target MATURIN_PEP517_ARGS="--profile dev --no-default-features" \
        install_into client "muster-gpu[hydra] @ git+file://localhost$CHECKOUT"
    session client installed.sh
    session client left_out.sh
}

step_commands() {
    install "$HERE/either.sh" "$WORK/muster"
    MUSTER_EXE=$WORK/muster cargo test --locked --workspace --test it -- --skip kube:: --skip mutant "${CLIENT_TESTS[@]}"
}

step_apple() {
    packaging/check-apple "$WORK/apple"
}

# install_into ENVIRONMENT REQUIREMENT
install_into() {
    python3 -m venv --clear "$WORK/$1"
    "$WORK/$1/bin/pip" install --quiet --no-cache-dir "$2"
}

# session ENVIRONMENT SCRIPT: runs the script with its own network, processes and home, and without Rust.
session() {
    local home
    home=$(mktemp -d)
    env -i -C "$home" HOME="$home" PATH="$WORK/$1/bin:/usr/bin:/bin:/usr/sbin:/sbin" CHECKOUT="$CHECKOUT" \
        FULL="$WORK/full/bin/muster" OLD_GLIBC="$CACHE/tools/glibc-2.28/$(uname -m)-conda-linux-gnu/sysroot/lib64" \
        OLD_LIBGCC="$WORK/libgcc/lib" timeout --signal=KILL 600 unshare --pid --mount-proc --kill-child --net bash "$HERE/$2"
    rm -rf "$home"
}

cd "$CHECKOUT" || exit
mkdir -p "$WORK"
(($#)) || set -- build file git commands apple
for step; do
    "step_$step"
done
