"""Builds the Spring Boot example with Maven, which downloads its dependencies."""

import os
import shutil
import subprocess

from tests.harness.cluster import ROOT

BUILD_SECONDS = 900


def build_spring_boot(name: str, *options: str) -> str:
    """Builds a copy of the sources, and returns the path of the jar."""
    folder = os.path.join(ROOT, "build", "examples", name)
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(os.path.join(ROOT, "examples", "spring-boot"), folder,
                    ignore=shutil.ignore_patterns("target"))
    subprocess.run(["mvn", "-q", "-B", "package", *options], cwd=folder, check=True,
                   timeout=BUILD_SECONDS)
    return os.path.join(folder, "target", "app.jar")
