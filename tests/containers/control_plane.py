"""A real Kubernetes control plane: etcd, the API server, the controller manager and the scheduler."""

import json
import secrets
import ssl
import subprocess
import urllib.error
import urllib.request

from sandbox import GATEWAY, Json, Sandbox, run, until

PORT = 6443
CONTROLLERS = [
    "statefulset",
    "job",
    "disruption",
    "endpointslice",
    "garbagecollector",
    "serviceaccount",
    "root-ca-cert-publisher",
    "persistentvolume-binder",
    "pvc-protection",
]


class ControlPlane:
    def __init__(self, sandbox: Sandbox) -> None:
        self.dir = sandbox.dir / "control-plane"
        self.dir.mkdir()
        self.token, self.url = secrets.token_hex(), f"https://{GATEWAY}:{PORT}"
        (self.dir / "tokens.csv").write_text(f"{self.token},admin,admin,system:masters\n")
        ca = self.dir / "server.crt"
        certificate = ["-subj", "/CN=kubernetes", "-addext", f"subjectAltName=IP:{GATEWAY}", "-out", str(ca)]
        certificate += ["-addext", "basicConstraints=critical,CA:FALSE"]
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-noenc", "-keyout", self.dir / "key.pem", *certificate)
        self.tls = ssl.create_default_context(cafile=ca)
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": {"server": self.url, "certificate-authority": str(ca)}}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        (self.dir / "config").write_text(json.dumps(config))
        self.env = sandbox.host_env(KUBECONFIG=str(self.dir / "config"))

        self.start("etcd", "--unsafe-no-fsync")
        self.start(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            f"--bind-address={GATEWAY}",
            f"--advertise-address={GATEWAY}",
            "--tls-cert-file=server.crt",
            "--tls-private-key-file=key.pem",
            "--token-auth-file=tokens.csv",
            "--authorization-mode=RBAC",
            "--service-cluster-ip-range=10.96.0.0/16",
            "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
            "--service-account-signing-key-file=key.pem",
            "--service-account-key-file=server.crt",
            "--disable-admission-plugins=TaintNodesByCondition",
        )
        until("the API server", lambda: self.kubectl("get", "--raw", "/readyz"))
        common = ["--kubeconfig=config", "--leader-elect=false", "--secure-port=0"]
        controllers = f"--controllers={','.join(CONTROLLERS)}"
        self.start("kube-controller-manager", *common, controllers, "--root-ca-file=server.crt")
        # The scheduler can miss that a claim was bound, and would then wait five minutes.
        self.start("kube-scheduler", *common, "--pod-max-in-unschedulable-pods-duration=1s")

    def start(self, program: str, *arguments: str) -> None:
        with (self.dir / f"{program}.log").open("w") as log:
            subprocess.Popen([program, *arguments], cwd=self.dir, env=self.env, stdout=log, stderr=log)

    def kubectl(self, *arguments: str, stdin: str = "") -> str:
        return run("kubectl", *arguments, stdin=stdin, env=self.env)

    def request(self, method: str, path: str, body: Json | None = None) -> Json:
        media_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": media_type}
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, headers, method=method)
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self.tls)
        )
        try:
            with opener.open(request, timeout=30) as response:
                result: Json = json.load(response)
                return result
        except urllib.error.HTTPError as error:
            raise RuntimeError(f"{method} {path}: {error.code} {json.load(error).get('message')}") from None

    def get(self, path: str) -> Json:
        return self.request("GET", path)
