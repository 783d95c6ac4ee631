"""Runs containers with runc, in network, mount and PID namespaces that end with the check."""

import argparse
import contextlib
import itertools
import json
import os
import shutil
import socket
import subprocess
import sys
import tarfile
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")
Json = dict[str, Any]

SOURCE = Path(__file__).resolve().parents[2]
GATEWAY = "10.88.0.1"
DIRECTORY_VARIABLE = "CONCLAVE_SANDBOX"
STARTED = time.monotonic()


def report(text: str) -> None:
    print(f"[{time.monotonic() - STARTED:5.0f} s] {text}", flush=True)


def run(*command: str | Path, stdin: str = "", env: Mapping[str, str] | None = None, cwd: Path | None = None) -> str:
    result = subprocess.run(command, input=stdin, env=env, cwd=cwd, capture_output=True, text=True, timeout=600)
    if result.returncode != 0:
        raise RuntimeError(f"{command} exited with {result.returncode}:\n{result.stdout}{result.stderr}")
    return result.stdout


def until(what: str, check: Callable[[], T | None], timeout: float = 240) -> T:
    """Polls until `check` returns a true value. A command that fails counts as false."""
    deadline, error = time.monotonic() + timeout, None
    while time.monotonic() < deadline:
        try:
            if value := check():
                return value
        except RuntimeError as failure:
            error = failure
        time.sleep(0.5)
    raise TimeoutError(f"timed out waiting for {what}") from error


def example(page: str, heading: str, language: str, index: int = 0) -> str:
    """Returns a code block that follows a heading in the manual."""
    section = (SOURCE / "deploy/docs" / page).read_text().split(f"# {heading}\n")[1]
    return section.split(f"```{language}\n")[index + 1].split("```")[0]


class Network:
    """A network namespace with a new address on the sandbox's bridge."""

    numbers = itertools.count(2)

    def __init__(self) -> None:
        number = next(self.numbers)
        self.name, self.address = f"net{number}", f"10.88.0.{number}"
        run("ip", "netns", "add", self.name)
        run("ip", "link", "add", self.name, "up", "master", "br0", "type", "veth", "peer", "eth0", "netns", self.name)
        run("ip", "-n", self.name, "-batch", "-", stdin=f"addr add {self.address}/24 dev eth0\nlink set eth0 up\n")
        run("ip", "-n", self.name, "link", "set", "lo", "up")

    def remove(self) -> None:
        run("ip", "link", "del", self.name)
        run("ip", "netns", "del", self.name)


def write_hosts(path: Path, entries: Sequence[tuple[str, str]]) -> None:
    """Stands in for DNS. Rewrites the file in place, because it is bind-mounted."""
    text = "".join(f"{address} {name}\n" for address, name in [("127.0.0.1", "localhost"), *entries])
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o644), "w") as file:
        file.write(text.ljust(8191) + "\n")


@contextlib.contextmanager
def forward(port: int, address: str) -> Iterator[None]:
    """Forwards a loopback port to the same port of `address`, as docker-proxy does."""
    listener = socket.create_server(("127.0.0.1", port))

    def copy(source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)

    def accept() -> None:
        while listener.fileno() >= 0:
            with contextlib.suppress(OSError):
                client = listener.accept()[0]
                server = socket.create_connection((address, port))
                for pair in [(client, server), (server, client)]:
                    threading.Thread(target=copy, args=pair, daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    with listener:
        yield
        # Closing alone would not interrupt `accept`.
        listener.shutdown(socket.SHUT_RDWR)


def bind(source: Path, target: str, read_only: bool = False) -> Json:
    options = ["rbind", "ro" if read_only else "rw"]
    return {"destination": target, "type": "bind", "source": str(source), "options": options}


def tmpfs(target: str, mode: str) -> Json:
    return {"destination": target, "type": "tmpfs", "source": "tmpfs", "options": [f"mode={mode}"]}


class Sandbox:
    """A working directory, the unpacked image, and the chart or Compose file that deploys it."""

    def __init__(self, directory: Path, archive: Path, deployment: Path) -> None:
        self.dir, self.rootfs, self.deployment = directory, directory / "rootfs", deployment
        self.numbers = itertools.count(1)
        with tarfile.open(archive) as image:

            def member(name: str) -> Any:
                return image.extractfile(name)

            manifest = json.load(member("manifest.json"))[0]
            self.config: Json = json.load(member(manifest["Config"]))["config"]
            for layer in manifest["Layers"]:
                with tarfile.open(fileobj=member(layer)) as files:
                    files.extractall(self.rootfs, numeric_owner=True)
        self.conclave = self.rootfs / "usr/bin/conclave"
        self.hosts = directory / "hosts"
        write_hosts(self.hosts, [])
        run("mount", "--bind", self.hosts, "/etc/hosts")

    def runc(self, *arguments: str | Path) -> list[str | Path]:
        return ["runc", "--root", self.dir / "runc", *arguments]

    def host_env(self, **variables: str) -> dict[str, str]:
        """Returns the environment of a client outside the containers."""
        tools = self.dir / "bin"
        if not tools.exists():
            tools.mkdir()
            (tools / "conclave").symlink_to(self.conclave)
        base = {"PATH": f"{tools}:{os.environ['PATH']}", "HOME": str(self.dir), "AWS_EC2_METADATA_DISABLED": "true"}
        return base | variables


class Container:
    """A process in the image, with a read-only root and no capabilities."""

    def __init__(
        self,
        sandbox: Sandbox,
        name: str,
        network: Network,
        args: Sequence[str],
        env: Mapping[str, str],
        mounts: Sequence[Json],
        *,
        hosts: Path | None = None,
        user: Json | None = None,
        stdin: str = "",
    ) -> None:
        self.sandbox, self.id = sandbox, f"conclave-check-{next(sandbox.numbers)}-{name}"
        bundle = sandbox.dir / "containers" / self.id
        bundle.mkdir(parents=True)
        uid, gid = map(int, sandbox.config["User"].split(":"))
        namespaces: list[Json] = [{"type": kind} for kind in ["pid", "ipc", "uts", "mount"]]
        system = [{"destination": "/proc", "type": "proc", "source": "proc"}, tmpfs("/dev", "755")]
        spec = {
            "ociVersion": "1.0.2",
            "root": {"path": str(sandbox.rootfs), "readonly": True},
            "process": {
                "args": list(args),
                "env": sandbox.config["Env"] + [f"{key}={value}" for key, value in env.items()],
                "cwd": sandbox.config["WorkingDir"],
                "user": user or {"uid": uid, "gid": gid},
                "capabilities": {},
                "noNewPrivileges": True,
            },
            "mounts": [*system, bind(hosts or sandbox.hosts, "/etc/hosts", True), *mounts],
            "linux": {"namespaces": [*namespaces, {"type": "network", "path": f"/run/netns/{network.name}"}]},
        }
        (bundle / "config.json").write_text(json.dumps(spec))
        self.log = bundle / "log"
        with self.log.open("w") as log:
            command = sandbox.runc("run", "--bundle", bundle, self.id)
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=log, stderr=log, text=True)
        assert self.process.stdin
        with contextlib.suppress(BrokenPipeError), self.process.stdin as pipe:
            pipe.write(stdin)

    def exec(self, *args: str) -> str:
        return run(*self.sandbox.runc("exec", self.id, *args))

    def wait_for_log(self, text: str) -> None:
        until(f"{self.id} to log {text!r}", lambda: text in self.log.read_text())

    def signal(self, name: str) -> None:
        # The container may have exited.
        with contextlib.suppress(RuntimeError):
            run(*self.sandbox.runc("kill", self.id, name))

    def stop(self, signal: str = "TERM", timeout: float = 60) -> int:
        self.signal(signal)
        return self.process.wait(timeout)

    def output(self) -> str:
        """Waits for the container, which must succeed."""
        if self.process.wait(600) != 0:
            raise RuntimeError(f"{self.id} exited with {self.process.returncode}:\n{self.log.read_text()}")
        return self.log.read_text()


@contextlib.contextmanager
def enter(description: str | None) -> Iterator[Sandbox]:
    """Parses the command line, and runs the script again inside new namespaces. Keeps the files after a failure."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("image", type=Path, help="the image archive from `cargo xtask dist`")
    parser.add_argument("deployment", type=Path, help="the chart archive or the Compose file")
    args = parser.parse_args()
    if os.getpid() != 1:
        namespaces = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
        directory = tempfile.mkdtemp(prefix="conclave-containers-")
        command = ["unshare", *namespaces, sys.executable, "-B", *sys.argv]
        if subprocess.run(command, env=os.environ | {DIRECTORY_VARIABLE: directory}).returncode != 0:
            sys.exit(f"failed; the files and logs are in {directory}")
        # Every process that could write to the directory has exited with the PID namespace.
        shutil.rmtree(directory)
        report("passed")
        sys.exit()
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "-batch", "-", stdin=f"link set lo up\nlink add br0 up type bridge\naddr add {GATEWAY}/24 dev br0\n")
    run("ip", "link", "set", "br0", "address", "02:00:00:00:00:01")
    sandbox = Sandbox(Path(os.environ[DIRECTORY_VARIABLE]), args.image, args.deployment.resolve())
    try:
        yield sandbox
    finally:
        for container in run(*sandbox.runc("list", "--quiet")).split():
            with contextlib.suppress(RuntimeError):
                run(*sandbox.runc("delete", "--force", container))
