"""Builds the images of the sessions, and pushes them to $REGISTRY. An argument selects those of one session instead."""

import base64
import gzip
import hashlib
import io
import json
import os
import pathlib
import platform
import random
import ssl
import subprocess
import sys
import tarfile
import urllib.request
from collections.abc import Iterable

BUSYBOX = "/bin/busybox"
ARCHITECTURE = "arm64" if platform.machine() == "aarch64" else "amd64"
OCI = "application/vnd.oci.image"
OCI_KINDS = [f"{OCI}.{kind}" for kind in ["manifest.v1+json", "config.v1+json", "layer.v1.tar+gzip"]]
DOCKER_KINDS = [
    f"application/vnd.docker.{kind}"
    for kind in ["distribution.manifest.v2+json", "container.image.v1+json", "image.rootfs.diff.tar.gzip"]
]
CLOCK = r"""#include <stdio.h>
#include <time.h>
#include <unistd.h>
int main(void) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    dprintf(1, "%ld.%09ld\n", now.tv_sec, now.tv_nsec);
    // Nomad loses the output of a container that ends at once.
    sleep(1);
}
"""

Entry = tuple[tarfile.TarInfo, bytes]
Json = dict[str, object]


def entry(name: str, kind: bytes = tarfile.REGTYPE, data: bytes = b"", mode: int = 0o755, owner: int = 0) -> Entry:
    info = tarfile.TarInfo(name)
    info.type, info.mode, info.uid, info.gid, info.mtime = kind, mode, owner, owner, 1_700_000_000
    if info.issym() or info.islnk():
        info.linkname, data = data.decode(), b""
    if info.ischr():
        info.devmajor, info.devminor = 1, 5
    info.size = len(data)
    return info, data


def folder(name: str, mode: int = 0o755, owner: int = 0) -> Entry:
    return entry(name, tarfile.DIRTYPE, mode=mode, owner=owner)


def layer(entries: Iterable[Entry]) -> bytes:
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for info, data in entries:
            tar.addfile(info, io.BytesIO(data))
    return archive.getvalue()


def digest(data: bytes) -> str:
    return "sha256:" + hashlib.sha256(data).hexdigest()


def call(method: str, url: str, body: bytes = b"", kind: str = "application/octet-stream") -> str:
    login = base64.b64encode(os.environ["LOGIN"].encode()).decode()
    request = urllib.request.Request(url, body, {"Authorization": f"Basic {login}", "Content-Type": kind}, method=method)
    with urllib.request.urlopen(request, context=ssl.create_default_context(cafile="site.pem")) as response:
        return str(response.headers["Location"])


def put(name: str, data: bytes, kind: str, tag: str = "") -> Json:
    """Stores a blob, or a manifest if it has a tag. Returns its descriptor."""
    base = f"https://{os.environ['REGISTRY']}/v2/{name}"
    if tag:
        call("PUT", f"{base}/manifests/{tag}", data, kind)
    else:
        call("PUT", call("POST", f"{base}/blobs/uploads/") + f"&digest={digest(data)}", data)
    return {"mediaType": kind, "digest": digest(data), "size": len(data)}


def push(name: str, layers: list[bytes], config: Json, tag: str = "1", architecture: str = ARCHITECTURE) -> Json:
    kind, of_config, of_layer = DOCKER_KINDS if name == "user" else OCI_KINDS

    def pack(tar: bytes) -> Json:
        if name == "layers":
            packed = subprocess.run(["zstd"], input=tar, capture_output=True, check=True).stdout
            return put(name, packed, f"{OCI}.layer.v1.tar+zstd")
        return put(name, gzip.compress(tar, 1, mtime=0), of_layer)

    target = {"architecture": architecture, "os": "linux"}
    settings = {**target, "config": config, "rootfs": {"type": "layers", "diff_ids": [digest(tar) for tar in layers]}}
    stored = put(name, json.dumps(settings).encode(), of_config)
    manifest = {"schemaVersion": 2, "mediaType": kind, "config": stored, "layers": [pack(tar) for tar in layers]}
    return {**put(name, json.dumps(manifest).encode(), kind, tag), "platform": target}


def base_layer() -> bytes:
    commands = subprocess.run([BUSYBOX, "--list"], capture_output=True, text=True, check=True).stdout.split()
    return layer([
        *(folder(name) for name in ["usr", "usr/bin", "etc", "home", "run", "var"]),
        folder("tmp", 0o1777),
        folder("root", 0o700),
        folder("home/app", owner=1000),
        entry("bin", tarfile.SYMTYPE, b"usr/bin"),
        entry("var/run", tarfile.SYMTYPE, b"/run"),
        entry("usr/bin/busybox", data=pathlib.Path(BUSYBOX).read_bytes()),
        *(entry(f"usr/bin/{name}", tarfile.SYMTYPE, b"busybox") for name in commands if name != "busybox"),
        entry("etc/passwd", data=b"root:x:0:0::/root:/bin/sh\napp:x:1000:1000::/home/app:/bin/sh\n", mode=0o644),
        entry("etc/group", data=b"root:x:0:\napp:x:1000:\nvideo:x:44:app\n", mode=0o644),
        entry("etc/shadow", data=b"secret\n", mode=0),
    ])  # fmt: skip


def push_for_tests() -> None:
    base = base_layer()
    push("base", [base], {})
    settings: Json = {"Entrypoint": ["echo", "entry"], "Cmd": ["cmd"], "Env": ["A=image", "PATH=/bin"], "WorkingDir": "/srv/app"}
    push("entry", [base], settings)
    push("user", [base], {"User": "app", "WorkingDir": "/home/app"})
    for tag in ["latest", "2"]:
        push("base", [base, layer([entry("version", data=os.environ.get("VERSION", "old").encode())])], {}, tag)

    lower = layer([
        folder("data"), entry("data/gone"), entry("data/kept"), folder("data/dir"), entry("data/dir/old"),
        folder("data/swap"), entry("data/swap/old"), folder("data/closed", 0o555), entry("data/closed/file"),
    ])  # fmt: skip
    upper = layer([
        entry("data/.wh.gone"), entry("data/dir/.wh..wh..opq"), entry("data/dir/new"), entry("data/swap", data=b"file\n"),
        entry("one", data=b"linked\n"), entry("two", tarfile.LNKTYPE, b"one"), entry("tmp/implied"),
        entry("setuid", mode=0o4755), entry("pipe", tarfile.FIFOTYPE), entry("zero", tarfile.CHRTYPE, mode=0o666),
        entry("escape", tarfile.SYMTYPE, b"../../../../mnt"), entry("long/" + "ü" * 100, data=b"long\n"),
        entry("far", owner=1_000_000_000), folder("doc"), entry("doc/.wh..wh..opq"), entry("doc", tarfile.SYMTYPE, b"data"),
    ])  # fmt: skip
    images = [push("layers", [base], {}, "other", "riscv64"), push("layers", [base, lower, upper, upper], {}, "own")]
    kind = f"{OCI}.index.v1+json"
    for tag, manifests in [("1", images), ("foreign", images[:1])]:
        put("layers", json.dumps({"schemaVersion": 2, "mediaType": kind, "manifests": manifests}).encode(), kind, tag)
    push("large", [base, layer(entry(f"part{number}", data=os.urandom(1 << 20)) for number in range(24))], {})


def push_for_programs(environment: pathlib.Path) -> None:
    """Pushes an image that runs the programs of a shared conda environment, which has all libraries but the C library."""
    programs = [path for path in [environment / "bin/python", environment / "lib/libtorch_cpu.so"] if path.exists()]
    named = subprocess.run(["ldd", "/bin/sh", *programs], capture_output=True, text=True, check=True).stdout.split()
    libraries = sorted({word for word in named if word.startswith("/lib")})
    own = layer(entry(name[1:], data=pathlib.Path(name).read_bytes()) for name in libraries)
    push("programs", [base_layer(), own], {"User": "4711", "WorkingDir": "/tmp"})


def push_for_bench(mib: int, count: int) -> None:
    subprocess.run(["cc", "-static", "-O", "-o", "clock", "-xc", "-"], input=CLOCK.encode(), check=True)
    clock = layer([entry("clock", data=pathlib.Path("clock").read_bytes())])
    push("clock", [base_layer(), clock], {"Entrypoint": ["/clock"]})

    # Like a framework's image, it has large libraries and many small files, and packs to about a half.
    def content(size: int) -> bytes:
        return random.randbytes(size // 2).hex().encode()

    def part(number: int) -> bytes:
        small = (entry(f"lib{number}/{file // 100}/{file}.py", data=content(16 << 10)) for file in range(mib * 4))
        return layer([*small, entry(f"lib{number}/large.so", data=content(mib * 3 << 16))])

    for tag in range(count):
        push("large", [clock, *map(part, range(4))], {"Entrypoint": ["/clock"]}, str(tag))


if __name__ == "__main__":
    if sys.argv[1:2] == ["bench"]:
        push_for_bench(int(sys.argv[2]), int(sys.argv[3]))
    elif sys.argv[1:2] == ["programs"]:
        push_for_programs(pathlib.Path(sys.argv[2]))
    elif sys.argv[1:2] == ["python"]:
        push("python", [pathlib.Path(sys.argv[2]).read_bytes()], {"User": "4711"})
    else:
        push_for_tests()
