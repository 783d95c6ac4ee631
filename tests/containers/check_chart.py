"""Installs the Helm chart on a real Kubernetes control plane, and runs its pods under runc.

See kubelet.py for the parts of Kubernetes that are stand-ins.
"""

import itertools
import json
import shutil
import sys
import threading
from collections.abc import Callable

from control_plane import ControlPlane
from kubelet import Kubelet
from sandbox import Json, Sandbox, enter, example, forward, report, run, until

PODS = ["conclave-0", "conclave-1", "conclave-2"]
NAMESPACE = "/api/v1/namespaces/conclave"
INSTALLATION = "getting-started/helm.md"
OPERATIONS = "operations/kubernetes.md"
ACCOUNT = "123456789012"
VALUES = {
    "antiAffinity": "required",
    "drainSeconds": 1,
    "cluster": {"accountId": ACCOUNT},
    "networkPolicy": {"enabled": True},
    "backup": {"enabled": True, "existingClaim": "backups", "every": "1m"},
    "config": {"storage": {"log_segment_bytes": 4 << 20}, "audit": {"file": {"path": "/tmp/audit.json"}}},
}
BACKUPS = {
    "metadata": {"name": "backups"},
    "spec": {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}},
}


class Release:
    def __init__(self, sandbox: Sandbox) -> None:
        self.sandbox, self.api = sandbox, ControlPlane(sandbox)
        self.kubelet = Kubelet(sandbox, self.api, machines=5)
        self.acknowledged: list[str] = []
        shutil.copy(sandbox.deployment, sandbox.dir)
        (sandbox.dir / "values.yaml").write_text(json.dumps(VALUES))
        for namespace in ["conclave", "shop"]:
            labels = {"pod-security.kubernetes.io/enforce": "restricted"}
            self.api.request("POST", "/api/v1/namespaces", {"metadata": {"name": namespace, "labels": labels}})
        self.api.request("POST", f"{NAMESPACE}/persistentvolumeclaims", BACKUPS)

    def helm(self, *arguments: str) -> str:
        return run("helm", "--namespace", "conclave", *arguments, env=self.api.env, cwd=self.sandbox.dir)

    def deploy(self, *arguments: str) -> str:
        chart = self.sandbox.deployment.name
        return self.helm("upgrade", "--install", "conclave", chart, "--values", "values.yaml", *arguments)

    def kubectl(self, *arguments: str) -> str:
        return self.api.kubectl("--namespace", "conclave", *arguments)

    def shell(self, script: str) -> str:
        return run("bash", "-euo", "pipefail", "-c", script, env=self.api.env, cwd=self.sandbox.dir)

    def as_root(self, script: str) -> str:
        """Runs commands with the operator directory, against all nodes."""
        endpoints = self.api.get(f"{NAMESPACE}/configmaps/conclave")["data"]["endpoints"]
        url = f"https://{endpoints.split(',')[0]}"
        urls = f"AWS_ENDPOINT_URL={url} AWS_ENDPOINT_URL_STS={url}"
        return self.shell(f". operator/env; export CONCLAVE_ENDPOINTS={endpoints} {urls}\n{script}")

    def members(self) -> list[Json]:
        nodes: list[Json] = json.loads(self.as_root("conclave cluster status --output json"))["nodes"]
        return nodes

    def voters(self, count: int = 3, check: Callable[[dict[str, int]], bool] = bool) -> dict[str, int]:
        """Waits until all pods are ready voters. Returns the node ID of each pod."""

        def settled() -> dict[str, int] | None:
            status = self.api.get("/apis/apps/v1/namespaces/conclave/statefulsets/conclave")["status"]
            nodes = self.members()
            voters = {node["address"].split(".")[0]: node["id"] for node in nodes}
            is_settled = len(nodes) == len(voters) == status.get("readyReplicas") == count
            is_settled = is_settled and all(node["role"] in ("leader", "follower") for node in nodes)
            return voters if is_settled and check(voters) else None

        return until(f"{count} voters", settled)

    def delete(self, *pods: str, with_volume: bool = False) -> None:
        if with_volume:
            self.kubectl("delete", "pvc", "--wait=false", *[f"data-{pod}" for pod in pods])
        old = [self.kubelet.pod(pod) for pod in pods]
        self.kubectl("delete", "pod", *pods)
        until("new pods", lambda: all(self.kubelet.pod(pod) not in old for pod in pods))

    def wait_for_log(self, pod: str, text: str) -> None:
        def has_logged() -> bool:
            container = self.kubelet.pod(pod).containers.get("provision")
            return container is not None and container.process.poll() is None and text in container.log.read_text()

        until(f"{pod} to log {text!r}", has_logged)

    def write_until(self, stop: threading.Event) -> None:
        for number in itertools.count():
            if stop.wait(0.5):
                return
            try:
                self.as_root(f"printf %s {number} | conclave secret create load/{number}")
                self.acknowledged.append(str(number))
            except RuntimeError as error:
                report(f"a write was not acknowledged: {str(error).splitlines()[-1]}")

    def assert_nothing_lost(self) -> None:
        reads = f"for number in {' '.join(self.acknowledged)}; do conclave secret get load/$number; echo; done"
        assert self.acknowledged and self.as_root(reads).split() == self.acknowledged

    def follow(self, script: str) -> None:
        """Runs instructions for a first secret. `kubectl port-forward` needs a real kubelet, so a proxy replaces it."""
        lines = script.splitlines()
        index = next(index for index, line in enumerate(lines) if "port-forward" in line)
        self.shell("\n".join(lines[:index]))
        with forward(7400, self.kubelet.pod(PODS[1]).network.address):
            self.shell("\n".join(lines[index + 1 :]))
        assert self.as_root("conclave secret get prod/db").strip() == "correct horse"

    def restart(self, script: str) -> None:
        """Runs commands that delete all pods, and waits for the new ones."""
        self.shell(script)

        def are_replaced() -> bool:
            pods = [pod["metadata"] for pod in self.api.get(f"{NAMESPACE}/pods")["items"]]
            new = [pod for pod in pods if "deletionTimestamp" not in pod and pod["uid"] in self.kubelet.pods]
            return sorted(pod["name"] for pod in new) == PODS

        until("new pods", are_replaced)

    def uninstall(self) -> None:
        self.helm("uninstall", "conclave", "--wait")
        until("the pods to stop", lambda: not self.api.get(f"{NAMESPACE}/pods")["items"])

    def purge(self) -> None:
        self.uninstall()
        self.shell(self.commands("Uninstall"))

    def commands(self, heading: str, index: int = 0) -> str:
        """Returns a block of the manual. `kubectl exec` needs a real kubelet, so it becomes `runc exec`."""
        script = example(OPERATIONS, heading, "sh", index)
        prefix = "kubectl -n conclave exec conclave-0 -c provision --"
        if prefix in script:
            runc = self.sandbox.runc("exec", self.kubelet.pod(PODS[0]).containers["provision"].id)
            script = script.replace(prefix, " ".join(map(str, runc)))
        return script


def check_manual(release: Release) -> None:
    install = example(INSTALLATION, "Install the chart", "sh")
    script = install + "".join(example(INSTALLATION, "Store a first secret", "sh", index) for index in (0, 1))
    release.follow("\n".join(line for line in script.splitlines() if not line.startswith("docker ")))
    report(f"followed the manual to a first secret, with the default values: {release.voters()}")
    release.purge()
    shutil.rmtree(release.sandbox.dir / "operator")


def check_install(release: Release) -> None:
    notes = release.deploy("--wait")
    release.follow("\n".join(line for line in notes.split("NOTES:")[1].splitlines() if line.startswith("  ")))
    report(f"installed, and followed the notes to a first secret: {release.voters()}")
    assert len({release.kubelet.pod(pod).spec["nodeName"] for pod in PODS}) == 3
    keyfile = (release.sandbox.dir / "operator/root.keyfile").read_bytes()
    for pod in PODS:
        for file in release.kubelet.pod(pod).volumes["data"].rglob("*"):
            assert file.name != "client-ca.key" and (file.is_dir() or keyfile not in file.read_bytes()), file
    release.helm("test", "conclave")
    release.kubectl("delete", "secret", "conclave-operator")
    report("`helm test` passed; no volume holds the keyfile or the client CA's key")


def check_disruptions(release: Release) -> None:
    before, stop = release.voters(), threading.Event()
    writer = threading.Thread(target=release.write_until, args=[stop], daemon=True)
    writer.start()
    for pod in PODS:
        container = release.kubelet.pod(pod).containers["conclave"]
        release.delete(pod)
        assert container.process.returncode == 0 and release.voters() == before
    report("deleted each pod once")

    release.delete(PODS[0], with_volume=True)
    after = release.voters(check=lambda voters: voters[PODS[0]] != before[PODS[0]])
    assert after | {PODS[0]: before[PODS[0]]} == before
    report(f"{PODS[0]} lost its volume and replaced its node: {after}")

    old = [release.kubelet.pod(pod) for pod in PODS]
    release.deploy("--wait", "--set", "config.log.format=json")
    assert release.voters() == after and not set(old) & {release.kubelet.pod(pod) for pod in PODS}
    stop.set()
    writer.join()
    release.assert_nothing_lost()
    report(f"after a rolling upgrade, all {len(release.acknowledged)} acknowledged writes are readable")

    def evict(pod: str) -> Json:
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        return release.api.request("POST", f"{NAMESPACE}/pods/{pod}/eviction", eviction)

    evicted = release.kubelet.pod(PODS[1])
    until("the first eviction", lambda: evict(PODS[1]))
    try:
        evict(PODS[2])
        raise AssertionError("two pods were evicted at once")
    except RuntimeError as error:
        assert "disruption budget" in str(error)
    until("a new pod", lambda: release.kubelet.pod(PODS[1]) is not evicted)
    report("the disruption budget refused a second eviction")


def check_scaling(release: Release) -> None:
    until("the evicted pod to return", lambda: release.as_root("conclave cluster upgrade check"))
    release.deploy("--wait", "--set", "config.log.format=json,replicas=5")
    five = release.voters(5)
    try:
        release.helm("rollback", "conclave")
        raise AssertionError("a rollback stopped two voters")
    except RuntimeError:
        assert release.voters(5) == five
    hook = [pod for pod in release.kubelet.pods.values() if "rollback-check" in pod.containers][-1]
    assert "conclave cluster remove-node" in hook.containers["rollback-check"].log.read_text()
    # A failed hook keeps its pods for an hour, even after `helm uninstall`.
    release.kubectl("delete", "job", "conclave-rollback-check")
    release.shell(release.commands("Restart and upgrade"))
    for pod in ["conclave-3", "conclave-4"]:
        release.as_root(f"conclave cluster remove-node {five[pod]} --yes")
    release.deploy("--wait", "--set", "config.log.format=json")
    report(f"scaled to five nodes and back: {release.voters()}")


def check_sidecar(release: Release) -> None:
    page = "guides/kubernetes.md"
    release.api.kubectl("create", "serviceaccount", "billing", "--namespace", "shop")
    for index in range(3):
        release.as_root(example(page, "Set up pod authentication", "console", index).replace("\n$ ", "\n")[2:])
    release.as_root("printf %s 'from a pod' | conclave secret create shop/db")
    release.api.kubectl("apply", "--filename", "-", stdin=example(page, "Use the agent as a sidecar", "yaml"))
    release.api.kubectl("wait", "--namespace", "shop", "--for=condition=Ready", "pod/billing", "--timeout=120s")
    pod = release.kubelet.pod("billing")
    (application,) = pod.spec["containers"]
    env = pod.environment(application)
    for mount in application["volumeMounts"]:
        env = {name: value.replace(mount["mountPath"], str(pod.volumes[mount["name"]])) for name, value in env.items()}
    program = "import boto3; print(boto3.client('secretsmanager').get_secret_value(SecretId='shop/db')['SecretString'])"
    command = ["ip", "netns", "exec", pod.network.name, sys.executable, "-c", program]
    assert run(*command, env=release.sandbox.host_env(**env)).strip() == "from a pod"
    release.api.kubectl("delete", "pod", "billing", "--namespace", "shop")
    report("boto3 read a secret through the agent sidecar")


def check_keyfile_replacement(release: Release) -> None:
    def operator(command: str) -> str:
        return release.as_root(f"conclave operator {command}")

    def only_provider() -> str:
        (provider,) = json.loads(operator("provider list --output json"))["providers"]
        return str(provider["id"])

    before, old = release.voters(), only_provider()
    release.as_root(release.commands("Replace the keyfile"))
    for pod in PODS:
        release.delete(pod)
        release.voters()
    operator(f"provider remove {old}")
    assert only_provider() != old and release.voters() == before
    report("replaced the keyfile")


def check_reinstall(release: Release) -> None:
    before = release.voters()
    release.uninstall()
    release.deploy("--wait")
    assert release.voters() == before
    release.assert_nothing_lost()
    report("uninstalled and installed again without losing data")


def check_recovery(release: Release) -> None:
    release.delete(*PODS[1:], with_volume=True)
    release.wait_for_log(PODS[1], "conclave cluster recover")
    release.restart(release.commands("Recover from quorum loss"))
    release.wait_for_log(PODS[0], "paused")
    command = release.commands("Recover from quorum loss", 1).strip()
    code = json.loads(release.shell(f"{command} --output json"))["code"]
    release.shell(f"{command} --apply {code}")
    release.restart(release.commands("Restore from a backup", 2))
    voters = release.voters()
    release.assert_nothing_lost()
    report(f"recovered from the loss of two volumes: {voters}")


def check_restore(release: Release) -> None:
    release.as_root("conclave cluster resume --yes")
    release.as_root("mkdir latest; conclave backup create --to latest")
    shutil.copytree(release.sandbox.dir / "latest", release.kubelet.pod(PODS[0]).volumes["backups"], dirs_exist_ok=True)
    release.delete(*PODS, with_volume=True)
    release.wait_for_log(PODS[0], "cannot be joined")
    assert not any((release.kubelet.pod(pod).volumes["data"] / "data").exists() for pod in PODS)
    report("with all volumes lost, no pod created a second cluster")

    release.shell(example(INSTALLATION, "Prepare for production", "sh"))
    release.purge()
    release.restart(release.commands("Restore from a backup"))
    release.wait_for_log(PODS[0], "paused")
    release.shell(release.commands("Restore from a backup", 1))
    release.restart(release.commands("Restore from a backup", 2))
    voters = release.voters()
    release.assert_nothing_lost()
    report(f"deleted the release with its volumes and Secrets, and restored a backup: {voters}")


if __name__ == "__main__":
    with enter(__doc__) as entered:
        installed = Release(entered)
        checks = [check_manual, check_install, check_disruptions, check_scaling, check_sidecar]
        for check in [*checks, check_keyfile_replacement, check_reinstall, check_recovery, check_restore]:
            check(installed)
        installed.uninstall()
