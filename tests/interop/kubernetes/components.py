"""An API server, a controller manager and a scheduler, and a client for the Kubernetes API.

There is no kubelet: nodes are objects only, and converge() reports their pods as running.
"""

import http.client
import json
import os
import shutil
import ssl
import subprocess
import threading

from tests.harness import fetch, ports
from tests.harness.cluster import WRAPPER, eventually
from tests.harness.secure import cert

VERSION = "1.34.3"
PROGRAMS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
SECONDS = 300
COMPACTION_SECONDS = 40  # a revision stays readable for at least this long
EVENT_SECONDS = 100
PODS_PER_NODE = 50


def find_programs():
    """The directory that KUBERNETES_BIN names, or else conda-forge's build, which is installed
    under build/ on first use. None if that would need micromamba and there is none."""
    directory = os.environ.get("KUBERNETES_BIN") or fetch.conda("kubernetes-server", VERSION)
    if not directory:
        return None
    missing = [name for name in PROGRAMS if not shutil.which(name, path=directory)]
    if missing:
        raise SystemExit("%s lacks %s; set KUBERNETES_BIN to a directory with these programs"
                         % (directory, ", ".join(missing)))
    return os.path.abspath(directory)


class ApiError(Exception):
    def __init__(self, code, text):
        super().__init__("%d: %s" % (code, text[:500]))
        self.code = code


class ControlPlane:
    """Keeps its files and logs in a new directory. Use it in a with statement."""

    def __init__(self, programs, directory, store_options):
        self.programs = programs
        self.directory = directory
        self.store_options = store_options
        self.port = ports.take()
        self.url = "https://127.0.0.1:%d" % self.port
        self.processes = {}
        os.makedirs(directory)
        cert("init", os.path.join(directory, "pki"), "--members", "api")
        self.tls = ssl.create_default_context(cafile=os.path.join(directory, "pki", "ca.crt"))
        self.token = os.urandom(16).hex()
        self.write("tokens", self.token + ",admin,1,system:masters\n")
        self.write("kubeconfig", json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "users": [{"name": "admin", "user": {"token": self.token}}],
            "clusters": [{"name": "test", "cluster": {"server": self.url,
                                                      "certificate-authority": "pki/ca.crt"}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}]}))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for name in list(self.processes):
            self.stop(name)

    def write(self, name, text):
        with open(os.path.join(self.directory, name), "w", encoding="ascii") as file:
            file.write(text)

    def spawn(self, name, *options):
        """Without the user's environment, which may name a proxy or a cluster. GOGC saves CPU."""
        with open(os.path.join(self.directory, name + ".log"), "ab") as log:
            self.processes[name] = subprocess.Popen(
                [shutil.which(WRAPPER[0]), *WRAPPER[1:], os.path.join(self.programs, name),
                 "--bind-address=127.0.0.1", *options],
                cwd=self.directory, env={"GOGC": "400"}, stdin=subprocess.DEVNULL, stdout=log,
                stderr=log)

    def stop(self, name):
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def wait(self, what, condition):
        """Like eventually, but fails at once if a component has exited."""
        def exited():
            return [name for name, process in self.processes.items() if process.poll() is not None]

        value = eventually(what, lambda: exited() or condition(), SECONDS, pause=1)
        assert not exited(), "%s exited; see the log in %s" % (exited(), self.directory)
        return value

    def start_api_server(self):
        # The endpoint reconciler rejects a loopback address.
        self.spawn("kube-apiserver", *self.store_options, "--secure-port=%d" % self.port,
                   "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
                   "--tls-cert-file=pki/api.crt", "--tls-private-key-file=pki/api.key",
                   "--token-auth-file=tokens", "--authorization-mode=Node,RBAC",
                   "--service-cluster-ip-range=198.51.100.0/24",
                   "--service-account-issuer=" + self.url, "--service-account-key-file=pki/api.crt",
                   "--service-account-signing-key-file=pki/api.key",
                   "--etcd-compaction-interval=%ds" % COMPACTION_SECONDS,
                   "--event-ttl=%ds" % EVENT_SECONDS)
        self.wait("the API server is ready", lambda: self.call("GET", "/readyz"))

    def start(self, pods):
        """Starts all components, with enough nodes for that many pods."""
        self.start_api_server()
        size = {"cpu": "64", "memory": "256Gi", "pods": "250"}
        for i in range(pods // PODS_PER_NODE + 2):
            self.call("POST", "/api/v1/nodes", {"metadata": {"name": "n%d" % i}, "status": {
                "capacity": size, "allocatable": size,
                "conditions": [{"type": "Ready", "status": "True"}]}})
        # The leader leases outlast a migration or restore on a busy machine.
        common = ("--kubeconfig=kubeconfig", "--secure-port=0",
                  "--leader-elect-lease-duration=20m", "--leader-elect-renew-deadline=19m")
        self.spawn("kube-controller-manager", *common, "--root-ca-file=pki/ca.crt",
                   "--node-monitor-grace-period=2h", "--flex-volume-plugin-dir=plugins")
        self.spawn("kube-scheduler", *common)

    def send(self, method, path, body=None):
        """Returns the connection, on which the response is pending."""
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, context=self.tls,
                                                 timeout=90)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        connection.request(method, path, body and json.dumps(body).encode(),
                           {"Authorization": "Bearer " + self.token, "Content-Type": kind})
        return connection

    def call(self, method, path, body=None):
        connection = self.send(method, path, body)
        try:
            response = connection.getresponse()
            text = response.read().decode()
        finally:
            connection.close()
        if response.status >= 300:
            raise ApiError(response.status, text)
        return json.loads(text) if text.startswith("{") else text

    def versions(self, path, query="limit=25"):
        """(namespace, name, resource version) of each object, following continue tokens."""
        found = []
        while True:
            page = self.call("GET", path + "?" + query)
            found += versions_in(page)
            if not page["metadata"].get("continue"):
                return found
            query = "limit=25&continue=" + page["metadata"]["continue"]

    def deploy(self, namespace, replicas):
        """Creates a namespace with one Deployment."""
        self.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        labels = {"app": "web"}
        self.call("POST", "/apis/apps/v1/namespaces/%s/deployments" % namespace, {
            "metadata": {"name": "web"},
            "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": {
                "metadata": {"labels": labels},
                "spec": {"terminationGracePeriodSeconds": 0,
                         "containers": [{"name": "web", "image": "none.invalid/web:1"}]}}}})

    def roll_out(self, namespace, version):
        self.call("PATCH", "/apis/apps/v1/namespaces/%s/deployments/web" % namespace, {
            "spec": {"template": {"metadata": {"annotations": {"version": version}}}}})

    def act_as_kubelet(self):
        """Starts scheduled pods, and completes the deletion of terminating ones. The API server
        deletes a pod in two writes, and a member may fail between them."""
        for pod in self.call("GET", "/api/v1/pods?fieldSelector=spec.nodeName!%3D")["items"]:
            path = "/api/v1/namespaces/%(namespace)s/pods/%(name)s" % pod["metadata"]
            try:
                if "deletionTimestamp" in pod["metadata"]:
                    self.call("DELETE", path + "?gracePeriodSeconds=0")
                elif pod["status"]["phase"] == "Pending":
                    self.call("PATCH", path + "/status", {"status": {
                        "phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})
            except ApiError as error:
                if error.code != 404:  # deleted since the list
                    raise

    def converge(self, pods):
        """Waits until every Deployment is rolled out and exactly that many pods exist."""
        def converged():
            self.act_as_kubelet()
            return all(map(rolled_out, self.call("GET", "/apis/apps/v1/deployments")["items"])) \
                and len(self.versions("/api/v1/pods")) == pods

        self.wait("the Deployments have %d ready pods" % pods, converged)


def versions_in(page):
    return [(one["metadata"].get("namespace"), one["metadata"]["name"],
             int(one["metadata"]["resourceVersion"])) for one in page["items"]]


def rolled_out(deployment):
    status = deployment["status"]
    return status.get("observedGeneration") == deployment["metadata"]["generation"] and all(
        status.get(count, 0) == deployment["spec"]["replicas"]
        for count in ("replicas", "updatedReplicas", "readyReplicas"))


class Watch(threading.Thread):
    """Records the names of new objects. Like an informer, it resumes a watch that has ended, but
    it never lists again: an expired resource version is a failure."""

    def __init__(self, plane, path):
        super().__init__(daemon=True)
        self.plane = plane
        self.path = path
        self.version = plane.call("GET", path)["metadata"]["resourceVersion"]
        self.added = []
        self.failure = None
        self.stopped = threading.Event()
        self.start()

    def run(self):
        while not self.failure and not self.stopped.wait(0.5):
            try:
                self.follow()
            except Exception as error:
                self.failure = repr(error)

    def follow(self):
        connection = self.plane.send("GET", "%s?watch=1&resourceVersion=%s" % (
            self.path, self.version))
        try:
            for line in connection.getresponse():
                event = json.loads(line)
                if event.get("type", "ERROR") == "ERROR":
                    if event.get("object", event).get("code") == 410:
                        raise ApiError(410, line.decode())
                    return
                self.version = event["object"]["metadata"]["resourceVersion"]
                if event["type"] == "ADDED":
                    self.added.append(event["object"]["metadata"]["name"])
        finally:
            connection.close()
