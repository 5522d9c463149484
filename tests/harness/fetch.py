"""Installs other projects' programs under build/, at pinned versions, for make interop.

Only the first use needs a network. A function returns None if its package manager is not
installed, and raises if a download or a build fails.
"""

import os
import shlex
import shutil
import subprocess
from typing import Optional, Sequence

BUILD = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", "build"))
SECONDS = 3000


def conda(package: str, version: str) -> Optional[str]:
    """Returns the directory with the programs of a conda-forge package."""
    prefix = os.path.join(BUILD, "%s-%s" % (package, version))
    complete = os.path.join(prefix, "complete")
    if not os.path.exists(complete):
        if not shutil.which("micromamba"):
            return None
        shutil.rmtree(prefix, ignore_errors=True)
        subprocess.run(["micromamba", "create", "--yes", "--quiet", "--prefix", prefix,
                        "--override-channels", "--channel", "conda-forge",
                        "%s=%s" % (package, version)], timeout=SECONDS, check=True)
        open(complete, "wb").close()
    return os.path.join(prefix, "bin")


def go(name: str, modules: Sequence[str], commands: Sequence[str], sources: Sequence[str] = (),
       **variables: str) -> Optional[str]:
    """Runs go commands in a module that contains the sources and requires the modules, each given
    as PATH@VERSION. Returns its directory. Go's cache makes a repeated build fast."""
    if not shutil.which("go"):
        return None
    directory = os.path.join(BUILD, "go-" + name)
    os.makedirs(directory, exist_ok=True)
    with open(os.path.join(directory, "go.mod"), "w", encoding="ascii") as file:
        file.write("module interop\n\ngo 1.22\n\n")
        file.writelines("require %s %s\n" % tuple(module.split("@")) for module in modules)
    for source in sources:
        shutil.copy(source, directory)
    variables["GOFLAGS"] = os.environ.get("GOFLAGS", "") + " -mod=mod -buildvcs=false"
    for command in commands:
        subprocess.run(["go", *shlex.split(command)], cwd=directory,
                       env=dict(os.environ, **variables), timeout=SECONDS, check=True)
    return directory
