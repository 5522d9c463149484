"""Builds the Spring Boot example with Maven, which downloads its dependencies."""

import os

from tests.harness import ROOT, java


def build_spring_boot(name: str) -> str:
    """Builds a copy of the sources, and returns the path of the jar."""
    folder = os.path.join(ROOT, "build", "examples", name)
    java.build()
    java.copy_project(os.path.join(ROOT, "examples", "spring-boot"), folder)
    java.maven(folder, "package")
    return os.path.join(folder, "target", "app.jar")
