"""Runs deploy/compose.yaml and the manual's `docker run` command under runc.

Docker Compose parses the file. This script stands in for the engine: volumes, DNS, published ports and health checks.
"""

import json
import os
import shlex
import shutil
from pathlib import Path

from sandbox import (
    Container,
    Json,
    Network,
    Sandbox,
    bind,
    enter,
    example,
    forward,
    report,
    run,
    tmpfs,
    until,
    write_hosts,
)

NODES = ["node1", "node2", "node3"]


def volume(sandbox: Sandbox, name: str, target: str) -> Path:
    """Returns a named volume. Like Docker, gives a new one the owner and mode of its mount point in the image."""
    path, original = sandbox.dir / "volumes" / name, (sandbox.rootfs / target[1:]).stat()
    if not path.exists():
        path.mkdir(parents=True)
        path.chmod(original.st_mode)
        os.chown(path, original.st_uid, original.st_gid)
    return path


class Project:
    def __init__(self, sandbox: Sandbox) -> None:
        compose = ["docker-compose", "--file", str(sandbox.deployment), "--profile", "cli"]
        self.services: dict[str, Json] = json.loads(run(*compose, "config", "--format", "json"))["services"]
        self.sandbox = sandbox
        self.networks = {name: Network() for name in self.services}
        self.nodes: dict[str, Container] = {}
        write_hosts(sandbox.hosts, [(network.address, name) for name, network in self.networks.items()])

    def create(self, name: str, *command: str, stdin: str = "") -> Container:
        service = self.services[name]
        assert service["read_only"] and service["cap_drop"] == ["ALL"] and "user" not in service
        mounts = [tmpfs(*entry.split(":mode=")) for entry in service.get("tmpfs", [])]
        for mount in service["volumes"]:
            source = volume(self.sandbox, mount["source"], mount["target"])
            mounts.append(bind(source, mount["target"], mount.get("read_only", False)))
        args = [*(service.get("entrypoint") or self.sandbox.config["Entrypoint"]), *(command or service["command"])]
        return Container(self.sandbox, name, self.networks[name], args, service["environment"], mounts, stdin=stdin)

    def cli(self, *command: str, stdin: str = "") -> str:
        return self.create("cli", *command, stdin=stdin).output()

    def up(self, *names: str) -> None:
        self.nodes |= {name: self.create(name) for name in names}

        def is_healthy() -> bool:
            return all(self.nodes[name].exec(*self.services[name]["healthcheck"]["test"][1:]) for name in names)

        until(f"{names} to be healthy", is_healthy)

    def status(self) -> list[Json]:
        nodes: list[Json] = json.loads(self.cli("cluster", "status", "--output", "json"))["nodes"]
        return nodes

    def voters(self) -> set[int]:
        def settled() -> set[int] | None:
            nodes = self.status()
            is_settled = len(nodes) == 3 and all(node["role"] in ("leader", "follower") for node in nodes)
            return {node["id"] for node in nodes} if is_settled else None

        return until("three voters", settled)


def check_compose(sandbox: Sandbox) -> None:
    project = Project(sandbox)
    project.up(*NODES)
    voters = project.voters()
    project.cli("secret", "create", "prod/db", stdin="correct horse")
    report(f"three containers formed a cluster as user {sandbox.config['User']}: nodes {sorted(voters)}")

    verify = project.create("cli", "chaos", "verify", "--duration", "30s", "--rate", "20")
    until("the workload", lambda: len(project.cli("secret", "list").splitlines()) > 1)
    leader = next(node for node in project.status() if node["role"] == "leader")
    name = leader["address"].split(":")[0]
    assert project.nodes[name].stop("KILL") != 0
    project.cli("secret", "create", "while/down", stdin="value")
    project.up(name)
    assert verify.process.poll() is None, "the workload ended before the fault did"
    report(f"killed and restarted the leader, {name}, during `chaos verify`:\n{verify.output()}")
    assert project.voters() == voters

    assert project.nodes["node1"].stop() == 0
    shutil.rmtree(sandbox.dir / "volumes/node1")
    project.up("node1")
    replaced = until("the replacement", lambda: project.voters() - voters)
    assert project.voters() == voters - {1} | replaced
    report(f"node1 lost its volume and became node {replaced}")

    assert [node.stop() for node in project.nodes.values()] == [0, 0, 0]
    project.up(*NODES)
    assert project.cli("secret", "get", "prod/db").strip() == "correct horse"
    assert [node.stop() for node in project.nodes.values()] == [0, 0, 0]
    report("the secret survived a restart of all containers")


def check_dev(sandbox: Sandbox) -> None:
    page, heading = "getting-started/containers.md", "Run a development cluster"
    line = example(page, heading, "sh").replace("\\\n", " ")
    words = shlex.split(line)
    image = next(index for index, word in enumerate(words) if word.startswith("conclave:"))
    env = dict(words[index + 1].split("=", 1) for index in range(image) if words[index] == "-e")
    data, network = volume(sandbox, "dev", "/var/lib/conclave"), Network()
    args = sandbox.config["Entrypoint"] + words[image + 1 :]
    setup = example(page, heading, "sh", 1).splitlines()
    [ca] = [line.split()[2].removeprefix("conclave:") for line in setup if line.startswith("docker cp")]
    exports = [line for line in setup if line.startswith("export")]
    # The second start resumes the cluster, as `docker restart` does.
    for command, expected in [("printf %s one | conclave secret create dev", ""), ("conclave secret get dev", "one")]:
        dev = Container(sandbox, "dev", network, args, env, [bind(data, "/var/lib/conclave")])
        dev.wait_for_log("ready")
        dev.exec("conclave", "probe", "--ca", ca)
        shutil.copy(data / Path(ca).relative_to("/var/lib/conclave"), sandbox.dir)
        script = "\n".join([*exports, command])
        with forward(7400, network.address):
            assert expected in run("bash", "-ec", script, env=sandbox.host_env(), cwd=sandbox.dir)
        assert dev.stop() == 0
    report("the dev cluster served the host through its published port, and again after a restart")


if __name__ == "__main__":
    with enter(__doc__) as entered:
        check_compose(entered)
        check_dev(entered)
