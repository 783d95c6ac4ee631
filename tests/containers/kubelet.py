"""A stand-in for the kubelet, the cluster DNS, kube-proxy and a storage provisioner.

It runs scheduled pods under runc as their specifications say: volumes, fsGroup, variables, init containers, probes and
graceful termination. It does not enforce resource limits, seccomp profiles, liveness probes or network policies, and
does not run containers from other images.
"""

import base64
import contextlib
import http.client
import os
import re
import ssl
import threading
import time
from functools import partial
from pathlib import Path

from control_plane import PORT, ControlPlane
from sandbox import GATEWAY, Container, Json, Network, Sandbox, bind, run, until, write_hosts

SYNC_INTERVAL = 0.5
RESTART_DELAY = 2


class Kubelet:
    def __init__(self, sandbox: Sandbox, api: ControlPlane, machines: int) -> None:
        self.sandbox, self.api = sandbox, api
        self.pods: dict[str, Pod] = {}
        self.names: list[tuple[str, str]] = []
        for name in [f"machine-{number}" for number in range(machines)]:
            capacity = {"cpu": "8", "memory": "16Gi", "pods": "110"}
            node = {"metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}}}
            api.request("POST", "/api/v1/nodes", node | {"status": {"capacity": capacity, "allocatable": capacity}})
        threading.Thread(target=self.sync_forever, daemon=True).start()

    def pod(self, name: str) -> "Pod":
        """Returns the latest pod with this name."""
        return [pod for pod in list(self.pods.values()) if pod.metadata["name"] == name][-1]

    def sync_forever(self) -> None:
        while True:
            self.provision_volumes()
            self.publish_names()
            for pod in self.api.get("/api/v1/pods")["items"]:
                uid = pod["metadata"]["uid"]
                if pod["spec"].get("nodeName") and uid not in self.pods:
                    self.pods[uid] = Pod(self, pod)
                if "deletionTimestamp" in pod["metadata"] and uid in self.pods:
                    self.pods[uid].deleted.set()
            time.sleep(SYNC_INTERVAL)

    def provision_volumes(self) -> None:
        for claim in self.api.get("/api/v1/persistentvolumeclaims")["items"]:
            reference = {key: claim["metadata"][key] for key in ["name", "namespace", "uid"]}
            path = self.sandbox.dir / "volumes" / reference["uid"]
            if not path.exists():
                (path / "lost+found").mkdir(mode=0o700, parents=True)
                spec = {
                    "capacity": claim["spec"]["resources"]["requests"],
                    "accessModes": claim["spec"]["accessModes"],
                    "hostPath": {"path": str(path)},
                    "claimRef": reference,
                }
                self.api.request("POST", "/api/v1/persistentvolumes", {"metadata": {"name": path.name}, "spec": spec})

    def publish_names(self) -> None:
        """Resolves names as the endpoint slices dictate. A service's name resolves to its ready pods."""
        names = []
        for endpoints in self.api.get("/apis/discovery.k8s.io/v1/endpointslices")["items"]:
            metadata = endpoints["metadata"]
            service = f"{metadata['labels']['kubernetes.io/service-name']}.{metadata['namespace']}.svc.cluster.local"
            for endpoint in endpoints["endpoints"] or []:
                if endpoint["conditions"].get("ready"):
                    host = f"{endpoint['hostname']}.{service}" if "hostname" in endpoint else service
                    names.append((endpoint["addresses"][0], host))
        write_hosts(self.sandbox.hosts, names)
        for pod in list(self.pods.values()):
            write_hosts(pod.hosts, pod.own_name + names)


class Pod:
    def __init__(self, kubelet: Kubelet, pod: Json) -> None:
        self.sandbox, self.api = kubelet.sandbox, kubelet.api
        self.metadata, self.spec = pod["metadata"], pod["spec"]
        self.namespace = f"/api/v1/namespaces/{self.metadata['namespace']}"
        self.path = f"{self.namespace}/pods/{self.metadata['name']}"
        self.dir = self.sandbox.dir / "pods" / self.metadata["uid"]
        self.dir.mkdir(parents=True)
        self.network, self.hosts = Network(), self.dir / "hosts"
        domain = f"{self.spec.get('subdomain')}.{self.metadata['namespace']}.svc.cluster.local"
        self.own_name = [(self.network.address, f"{self.metadata['name']}.{domain}")]
        write_hosts(self.hosts, self.own_name)
        self.security = self.spec.get("securityContext", {})
        self.volumes: dict[str, Path] = {}
        self.containers: dict[str, Container] = {}
        self.deleted = threading.Event()
        self.status: Json = {}
        threading.Thread(target=self.live, daemon=True).start()

    def live(self) -> None:
        self.volumes = {volume["name"]: self.mount(volume) for volume in self.spec.get("volumes", [])}
        self.set_status("Pending", False)
        for container in self.spec.get("initContainers", []):
            self.initialize(container)
        (main,) = self.spec["containers"]
        phase = self.supervise(main)
        self.set_status(phase, False)
        self.deleted.wait()
        if phase == "Running":
            time.sleep(main.get("lifecycle", {}).get("preStop", {}).get("sleep", {}).get("seconds", 0))
        for container in reversed(self.containers.values()):
            container.stop(timeout=self.spec["terminationGracePeriodSeconds"])
        self.network.remove()
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": self.metadata["uid"]}}
        # The API server removes a finished pod by itself.
        with contextlib.suppress(RuntimeError):
            self.api.request("DELETE", self.path, options)

    def initialize(self, container: Json) -> None:
        process = None
        while not self.deleted.wait(SYNC_INTERVAL):
            process = process or self.start(container).process
            is_sidecar = container.get("restartPolicy") == "Always"
            if self.probe(container, "startupProbe") if is_sidecar else process.poll() == 0:
                return
            if process.poll() is not None:
                process = None
                self.deleted.wait(RESTART_DELAY)

    def supervise(self, container: Json) -> str:
        """Runs the main container until it finishes or the pod is deleted. Returns the pod's phase."""
        if "conclave" not in container["image"]:
            self.set_status("Running", True)
            return "Succeeded" if self.deleted.wait() else "Running"
        process, has_started = None, False
        while not self.deleted.wait(SYNC_INTERVAL):
            process = process or self.start(container).process
            if process.poll() is None:
                has_started = has_started or self.probe(container, "startupProbe")
                self.set_status("Running", has_started and self.probe(container, "readinessProbe"))
            elif self.spec["restartPolicy"] == "Never":
                return "Succeeded" if process.returncode == 0 else "Failed"
            else:
                process, has_started = None, False
                self.set_status("Running", False)
                self.deleted.wait(RESTART_DELAY)
        return "Running" if process else "Pending"

    def start(self, container: Json) -> Container:
        env = until("the container's variables", partial(self.environment, container))
        args = container.get("command", self.sandbox.config["Entrypoint"]) + container.get("args", [])
        args = [re.sub(r"\$\((\w+)\)", lambda match: env.get(match[1], match[0]), arg) for arg in args]
        mounts = [
            bind(self.volumes[mount["name"]], mount["mountPath"], mount.get("readOnly", False))
            for mount in container.get("volumeMounts", [])
        ]
        security = self.security | container.get("securityContext", {})
        user = {"uid": security["runAsUser"], "gid": security["runAsGroup"], "additionalGids": [security["fsGroup"]]}
        name = f"{self.metadata['name']}-{container['name']}"
        started = Container(self.sandbox, name, self.network, args, env, mounts, hosts=self.hosts, user=user)
        self.containers[container["name"]] = started
        return started

    def probe(self, container: Json, kind: str) -> bool:
        if kind not in container:
            return True
        try:
            if "exec" in container[kind]:
                self.containers[container["name"]].exec(*container[kind]["exec"]["command"])
                return True
            get = container[kind]["httpGet"]
            port = next(port["containerPort"] for port in container["ports"] if port["name"] == get["port"])
            # The kubelet does not verify certificates.
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
            connection = http.client.HTTPSConnection(self.network.address, port, timeout=5, context=tls)
            with contextlib.closing(connection):
                connection.request("GET", get["path"])
                return connection.getresponse().status == 200
        except (OSError, RuntimeError, http.client.HTTPException):
            return False

    def set_status(self, phase: str, is_ready: bool) -> None:
        status = {"phase": phase, "podIP": self.network.address, "podIPs": [{"ip": self.network.address}]}
        if self.status != status | {"ready": is_ready}:
            self.status = status | {"ready": is_ready}
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            conditions = [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}]
            self.api.request("PATCH", f"{self.path}/status", {"status": status | {"conditions": conditions}})

    def environment(self, container: Json) -> dict[str, str]:
        env = {"KUBERNETES_SERVICE_HOST": GATEWAY, "KUBERNETES_SERVICE_PORT": str(PORT)}
        for variable in container.get("env", []):
            match variable.get("valueFrom"):
                case {"fieldRef": reference}:
                    env[variable["name"]] = self.field(reference)
                case {"configMapKeyRef": reference}:
                    env[variable["name"]] = self.data("configmaps", reference["name"], [reference["key"]])[0]
                case {"secretKeyRef": reference}:
                    env[variable["name"]] = self.data("secrets", reference["name"], [reference["key"]])[0]
                case _:
                    env[variable["name"]] = variable["value"]
        return env

    def field(self, reference: Json) -> str:
        return str(self.metadata[reference["fieldPath"].removeprefix("metadata.")])

    def data(self, resource: str, name: str, keys: list[str]) -> list[str]:
        data = self.api.get(f"{self.namespace}/{resource}/{name}").get("data", {})
        if missing := set(keys) - set(data):
            raise RuntimeError(f"{name} has no {missing}")
        return [base64.b64decode(data[key]).decode() if resource == "secrets" else data[key] for key in keys]

    def project(self, source: Json) -> dict[str, str]:
        match source:
            case {"serviceAccountToken": token}:
                pod = {"apiVersion": "v1", "kind": "Pod", "name": self.metadata["name"], "uid": self.metadata["uid"]}
                spec = {"boundObjectRef": pod, "audiences": [token["audience"]] if "audience" in token else []}
                path = f"{self.namespace}/serviceaccounts/{self.spec['serviceAccountName']}/token"
                return {token["path"]: self.api.request("POST", path, {"spec": spec})["status"]["token"]}
            case {"downwardAPI": fields}:
                return {item["path"]: self.field(item["fieldRef"]) for item in fields["items"]}
        resource = "secrets" if "secret" in source else "configmaps"
        reference = source.get("secret") or source["configMap"]
        name = reference.get("secretName") or reference["name"]
        paths = {item["key"]: item["path"] for item in reference.get("items", [])}
        paths = paths or {key: key for key in self.api.get(f"{self.namespace}/{resource}/{name}")["data"]}
        return dict(zip(paths.values(), self.data(resource, name, list(paths)), strict=True))

    def mount(self, volume: Json) -> Path:
        path: Path = self.dir / volume["name"]
        if claim := volume.get("persistentVolumeClaim"):
            uid = self.api.get(f"{self.namespace}/persistentvolumeclaims/{claim['claimName']}")["metadata"]["uid"]
            path = self.sandbox.dir / "volumes" / uid
        elif "emptyDir" in volume:
            path.mkdir()
        else:
            (path / "..data").mkdir(parents=True)
            for source in volume.get("projected", {"sources": [volume]})["sources"]:
                for name, text in until(volume["name"], partial(self.project, source)).items():
                    (path / "..data" / name).write_text(text)
                    os.symlink(f"..data/{name}", path / name)
            return path
        # Behave like a storage driver that ignores fsGroupChangePolicy, which is the harder case.
        run("chgrp", "-R", str(self.security["fsGroup"]), path)
        run("chmod", "-R", "g+rwX", path)
        run("chmod", "g+s", path)
        return path
