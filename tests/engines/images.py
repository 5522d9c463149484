"""Builds images with the last stage of the Dockerfile, from programs that are already compiled.

Minimal packages stand in for its stage "build". tests/deb/image covers the real packages.
"""

import os
import shutil
import subprocess

from tests.engines import machine
from tests.harness import ROOT

RELEASE = "4ace5aba"  # 0.5.0, whose Compose file and manifest must keep working
FIRST_CHART = "93147cc2"  # 0.6.0
CHECKOUT = "/work/kvd"
CONTROL = "Package: %s\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: test\n"


def released(name, commit=RELEASE):
    return subprocess.run(["git", "show", "%s:%s" % (commit, name)], cwd=ROOT, check=True,
                          capture_output=True, text=True, timeout=60).stdout


def build(tag, programs, dockerfile):
    top = "/work/images/" + tag
    shutil.copytree(os.path.join(ROOT, "deploy", "container"),
                    machine.path(top + "/stage/kvd/deploy/container"), dirs_exist_ok=True)
    machine.write(top + "/context/Dockerfile", dockerfile)
    for name in ("kvd", "kvctl"):
        machine.write("%s/%s/DEBIAN/control" % (top, name), CONTROL % name)
        target = machine.path("%s/%s/usr/bin/%s" % (top, name, name))
        os.makedirs(os.path.dirname(target), exist_ok=True)
        subprocess.run(["strip", "-p", "-o", target, os.path.join(programs, name)], check=True,
                       timeout=60)
    shutil.copy(os.path.join(ROOT, "deploy", "debian", "kvd.postinst"),
                machine.path(top + "/kvd/DEBIAN/postinst"))
    machine.must("""
        cd %s
        chmod 755 kvd/DEBIAN/postinst
        install -D kvd/DEBIAN/control kvd/usr/share/kvd/kvd.yaml
        mkdir -p stage/kvd/build/deb
        for name in kvd kvctl; do  # the fixed date lets Docker reuse its layers
            SOURCE_DATE_EPOCH=1 dpkg-deb -Znone -b $name stage/kvd/build/deb/${name}_1.deb
        done
        docker build --build-context build=stage -t kvd:%s context""" % (top, tag))


def install_release(tag, commit):
    """Creates kvd:TAG, and copies that version's deploy/ to /work/TAG."""
    if machine.run("docker image inspect kvd:" + tag).returncode != 0:
        subprocess.run([os.path.join(ROOT, "tests/compat/build"), commit], check=True, timeout=3600)
        tree = os.path.join(ROOT, "build", "released", commit)
        shutil.copytree(tree + "/deploy", machine.path("/work/" + tag), dirs_exist_ok=True)
        build(tag, tree + "/build", released("deploy/container/Dockerfile", commit))


def install():
    """Creates kvd:current, and the same as another image kvd:next. Also installs deploy/, kvd and
    kvctl on the machine."""
    shutil.copytree(os.path.join(ROOT, "deploy"), machine.path(CHECKOUT + "/deploy"),
                    dirs_exist_ok=True)
    with open(os.path.join(ROOT, "deploy/container/Dockerfile"), encoding="utf-8") as file:
        build("current", os.path.join(ROOT, "build"), file.read())
    machine.must("""
        printf 'FROM kvd:current\\nLABEL built=%s\\n' $EPOCHSECONDS | docker build -t kvd:next -
        install /work/images/current/*/usr/bin/* /work/bin""")
