"""Builds the Java library and its test programs. Maven downloads what it has not cached."""

import fcntl
import hashlib
import os
import pathlib
import shutil
import subprocess

from tests.harness import ROOT
from tests.harness.app_cluster import AppCluster, login_files

SOURCE = pathlib.Path(ROOT, "cli", "java")
BUILT = pathlib.Path(ROOT, "build", "java")
CLASSES = BUILT / "target" / "classes"
CLASS_PATH = "{0}/target/*:{0}/target/dependency/*".format(BUILT)
ARCHIVE = BUILT / "classes.jsa"
BUILD_SECONDS = 900
# The optimizing compiler and a parallel collector only cost time in a short test.
OPTIONS = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]


def command(main_class: str, class_path: str = CLASS_PATH,
            archive: str = "SharedArchiveFile") -> list[str]:
    sharing = ["-XX:%s=%s" % (archive, ARCHIVE), "-Xlog:disable"] * (class_path == CLASS_PATH)
    return ["java", *OPTIONS, *sharing, "-Dfile.encoding=UTF-8", "-Dstdout.encoding=UTF-8",
            "-Dslf4j.internal.verbosity=ERROR", "-cp", class_path, main_class]


def copy_project(source: str | pathlib.Path, target: str | pathlib.Path) -> None:
    shutil.rmtree(target, ignore_errors=True)
    shutil.copytree(source, target, ignore=shutil.ignore_patterns("target"))


def maven(directory: str | pathlib.Path, *arguments: str) -> str:
    """Returns the output. The project's tests find kvd on their PATH."""
    options = " ".join(OPTIONS)
    ended = subprocess.run(
        ["mvn", "-B", "-ntp", "-DargLine=" + options, *arguments], cwd=directory, text=True,
        env=dict(os.environ, MAVEN_OPTS=options + " " + os.environ.get("MAVEN_OPTS", ""),
                 PATH="%s/build:%s" % (ROOT, os.environ["PATH"])),
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=BUILD_SECONDS)
    assert ended.returncode == 0, ended.stdout[-8000:]
    return ended.stdout


def archive_classes() -> None:
    """Tests start dozens of drivers, which would each parse and verify the same classes."""
    with AppCluster("java-archive", 1) as cluster:
        endpoint = cluster.start_and_wait().members[0].endpoint
        files = [login_files(cluster)[name] for name in ("ca_file", "cert_file", "key_file")]
        subprocess.run([*command("Driver", archive="ArchiveClassesAtExit"), endpoint, "", *files],
                       input='{"op": "put", "key": "a"}\n{"op": "lock", "key": "a"}\n', text=True,
                       stdout=subprocess.DEVNULL, check=True, timeout=BUILD_SECONDS)


def build() -> None:
    """Also installs the library in the local Maven repository, where the examples find it. Suites
    share the result until a source changes."""
    programs = sorted(pathlib.Path(ROOT, "tests", "lib", "java").glob("*.java"))
    sources = [SOURCE / "pom.xml", *sorted(SOURCE.glob("src/main/**/*.java")), *programs]
    stamp = BUILT / hashlib.sha256(b"".join(path.read_bytes() for path in sources)).hexdigest()
    with open(BUILT.with_suffix(".lock"), "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if stamp.exists():
            return
        subprocess.run([os.path.join(ROOT, "deploy", "deps"), "java"], check=True)
        copy_project(SOURCE, BUILT)
        maven(BUILT, "-Dmaven.test.skip", "-DincludeScope=runtime", "install",
              "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies")
        subprocess.run(["javac", *("-J" + option for option in OPTIONS), "-cp", CLASS_PATH,
                        "-d", BUILT / "programs", *programs], check=True)
        subprocess.run(["jar", "cf", "target/programs.jar", "-C", "programs", "."], cwd=BUILT,
                       check=True)
        archive_classes()
        stamp.touch()
