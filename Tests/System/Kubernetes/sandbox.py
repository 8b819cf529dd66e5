"""Turns a pod's specification into commands that run its containers with bubblewrap."""

import base64
import os
import pathlib
import re
import subprocess

ENTRYPOINT = "/usr/local/bin/kv"


def expand(text, environment):
    return re.sub(r"\$\((\w+)\)", lambda match: environment.get(match[1], match[0]), text)


class Sandbox:
    """The image is this machine's /usr with a kv binary. Raises LookupError while a volume's source is missing."""

    def __init__(self, kubelet, pod, directory, namespace):
        self.kubelet, self.pod, self.directory, self.namespace = kubelet, pod, directory, namespace
        self.security = pod["spec"]["securityContext"]
        self.volumes = {volume["name"]: self._mount(volume) for volume in pod["spec"].get("volumes", [])}

    def _mount(self, volume):
        path = self.directory / volume["name"]
        if claim := volume.get("persistentVolumeClaim"):
            path = self.kubelet.volume(claim["claimName"])
            # More often than fsGroupChangePolicy requires, as some storage drivers do.
            subprocess.run(["chgrp", "-R", str(self.security["fsGroup"]), path], check=True)
            subprocess.run(["chmod", "-R", "g+rwX", path], check=True)
            subprocess.run(["find", path, "-type", "d", "-exec", "chmod", "g+s", "{}", "+"], check=True)
            return path
        path.mkdir(exist_ok=True)
        if "emptyDir" in volume:
            path.chmod(0o777)
            return path
        source = volume.get("secret") or volume["configMap"]
        files = self._secret(source["secretName"]) if "secret" in volume else self._data(f"configmaps/{source['name']}")
        for item in source.get("items", [{"key": key, "path": key} for key in files]):
            file = path / item["path"]
            file.write_text(files[item["key"]])
            os.chown(file, 0, self.security["fsGroup"])
            file.chmod(source["defaultMode"] | 0o440)
        return path

    def _data(self, path):
        if not (found := self.kubelet.api.call("GET", path)):
            raise LookupError(f"{path} does not exist")
        return found["data"]

    def _secret(self, name):
        return {key: base64.b64decode(value).decode() for key, value in self._data(f"secrets/{name}").items()}

    def environment(self, container):
        fields = {"metadata.name": self.pod["metadata"]["name"], "spec.nodeName": self.pod["spec"]["nodeName"]}
        # Kubernetes sets these unless enableServiceLinks is false.
        environment = {"PATH": "/usr/local/bin:/usr/bin", "KV_CLIENT_SERVICE_HOST": "10.96.0.7", "KV_CLIENT_PORT": "1"}
        for variable in container.get("env", []):
            match variable.get("valueFrom"):
                case None:
                    value = expand(variable["value"], environment)
                case {"fieldRef": {"fieldPath": field}}:
                    value = fields[field]
                case {"secretKeyRef": {"name": name, "key": key}}:
                    value = self._secret(name)[key]
                case other:
                    raise NotImplementedError(other)
            environment[variable["name"]] = value
        return environment

    def command(self, container, arguments=None, options=()):
        """Runs `arguments`, or the container's own command, as process 1. `options` are for bubblewrap."""
        environment = self.environment(container)
        if arguments is None:
            parts = container.get("command", [ENTRYPOINT]) + container.get("args", [])
            arguments = [expand(part, environment) for part in parts]
        command = ["nsenter", f"--net={self.namespace}", "bwrap", *options]
        command += ["--unshare-pid", "--as-pid-1", "--unshare-uts", "--hostname", self.pod["metadata"]["name"]]
        command += ["--dev", "/dev", "--proc", "/proc", "--ro-bind", "/usr", "/usr", "--tmpfs", "/usr/local/bin"]
        command += ["--ro-bind", self.kubelet.image(container["image"]), ENTRYPOINT, "--remount-ro", "/usr/local/bin"]
        # Mount points that bubblewrap creates implicitly are accessible only to root.
        for name in ("/etc", "/data", "/security", *self.kubelet.libraries):
            command += ["--dir", name]
        for name in (
            "/bin",
            "/lib",
            "/lib64",
            "/etc/hosts",
            "/etc/nsswitch.conf",
            "/etc/ld.so.cache",
            *self.kubelet.libraries,
        ):
            command += ["--ro-bind-try", name, name]
        for mount in container.get("volumeMounts", []):
            part = mount.get("subPath") or expand(mount.get("subPathExpr", ""), environment)
            source = pathlib.Path(self.volumes[mount["name"]], part)
            command += ["--ro-bind" if mount.get("readOnly") else "--bind", str(source), mount["mountPath"]]
        if container["securityContext"].get("readOnlyRootFilesystem"):
            command += ["--remount-ro", "/"]
        command += ["setpriv", "--no-new-privs", "--bounding-set=-all", f"--groups={self.security['fsGroup']}"]
        command += [f"--reuid={self.security['runAsUser']}", f"--regid={self.security['runAsGroup']}"]
        return [*command, "env", "-i", *(f"{name}={value}" for name, value in environment.items()), *arguments]
