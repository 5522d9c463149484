"""Runs the manual's `console` blocks as printed, on machines with the guide's addresses and paths.

    class Locks(manual.PageTest):
        def test_every_command_runs_as_printed(self):
            self.install_as_in_the_guide()
            self.follow("locks.md", "Releasing a stuck lock")
            self.assert_followed("locks.md")

    if __name__ == "__main__":
        manual.main()

The prompt selects the machine. Each command runs in its own shell, in root's home directory, and
must print the lines that follow it; see `missing_lines`. A command that ends with "&" keeps
running, as does a unit that the section defines and enables. TOKEN is the newest unused token.

The machines are those of tests/operator, so a test needs root, and a file can have only one.
"""

import contextlib
import os
import pathlib
import re
import unittest

from tests.harness import names, report
from tests.harness.cluster import ROOT, WORK, eventually, is_kvd
from tests.harness.managed import SECONDS
from tests.harness.managed_runbook import console_steps, missing_lines, section
from tests.harness.process import Running
from tests.operator.machines import CONFIG, HOME, Site

TOKEN = re.compile(r"(?<![\w$])TOKEN\b")


def block(page, heading, language):
    """The first code block in that language under a heading."""
    return section(page, heading).split("```%s\n" % language)[1].split("```")[0]


def sections_with_commands(page):
    text = pathlib.Path(ROOT, "docs", page).read_text("utf-8")
    text = re.sub(r"(?ms)^```.*?^```$", "", text)
    return {(page, heading) for heading in re.findall(r"(?m)^#+ (.*)", text)
            if console_steps(page, heading)}


def in_shell(command):
    return "bash", "-o", "pipefail", "-c", "cd %s && %s" % (HOME, command)


@unittest.skipUnless(is_kvd() and os.geteuid() == 0 and names.is_isolated(),
                     "needs kvd, root and namespaces")
class PageTest(unittest.TestCase):
    PROMPTS = ("m1", "m2", "m3", "m4", "app", "admin")  # at 10.0.0.1 and onward

    def setUp(self):
        assert names.INSIDE in os.environ, "run this file as a program"
        logs = os.path.join(WORK, "manual-" + type(self).__name__.lower())
        os.makedirs(logs, exist_ok=True)
        self.site = self.enterContext(contextlib.closing(Site(logs)))
        self.machines = {prompt: self.site.new_machine(backup_disk=True) for prompt in self.PROMPTS}
        for prompt in self.PROMPTS:
            self.must(prompt, "echo %s >/proc/sys/kernel/hostname" % prompt)
        self.tokens = []
        # The real value for each example value in a command, such as an ID. A function receives
        # what the section has printed so far.
        self.examples = {}
        self.followed = set()
        self.background = []

    def tearDown(self):
        self.assertEqual([(machine.name, machine.unit.crash) for machine in self.site.machines
                          if machine.unit.crash], [])

    def must(self, prompt, command):
        result = self.machines[prompt].run(*in_shell(command))
        self.assertEqual(result.returncode, 0, "%s: %s" % (command, result.stdout))
        return result.stdout

    def start(self, prompt, command, documented=""):
        """Leaves a command running, once it has printed the documented lines."""
        machine = self.machines[prompt]
        running = self.enterContext(Running(machine.entered(*in_shell("exec " + command)),
                                            machine.environment))
        self.background.append(running)

        def has_printed():
            printed = "\n".join(running.lines + running.errors)
            self.assertEqual(missing_lines(documented, printed), [], printed)
            return True

        eventually(command + " prints its lines", has_printed, SECONDS)
        return running

    def filled_in(self, command, printed):
        for example, real in self.examples.items():
            if example in command:
                command = command.replace(example, real(printed) if callable(real) else real)
        return TOKEN.sub(lambda _: self.tokens.pop(), command)

    def follow(self, page, heading, failing=(), before=None):
        """Runs a section, and returns each command's output. Only the commands that contain a text
        of `failing` may and must fail. `before` maps such texts to functions, which do or await
        what the prose says before that command."""
        self.followed.add((page, heading))
        failing = (failing,) if isinstance(failing, str) else failing
        printed = []
        for prompt, command, documented in console_steps(page, heading):
            for text, prepare in (before or {}).items():
                if text in command:
                    prepare()
            fails = any(text in command for text in failing)
            command = self.filled_in(command, "".join(printed))
            if re.fullmatch(r"systemctl enable --now (?!kvd$)\S+", command):
                unit = block(page, heading, "ini").replace("\\\n", "")
                command = re.search(r"(?m)^ExecStart=(.*)", unit)[1] + " &"
            if command.endswith(" &"):
                printed.append(self.start(prompt, command[:-2], documented).out.decode())
            else:
                printed.append(self.type(prompt, command, documented, fails))
        self.assertTrue(printed, "%s has no commands under %s" % (page, heading))
        return printed

    def type(self, prompt, command, documented, fails):
        result = self.machines[prompt].run(*in_shell(command))
        transcript = "%s$ %s\n%s" % (prompt, command, result.stdout)
        print(transcript, end="", flush=True)
        self.assertEqual(result.returncode != 0, fails,
                         "exit code %d\n%s" % (result.returncode, transcript))
        self.assertEqual(missing_lines(documented, result.stdout), [], transcript)
        if command == "systemctl restart kvd":  # the real unit waits too
            self.wait_healthy(prompt)
        self.tokens += re.findall(r"kvdt1_[\w-]+", result.stdout)
        return result.stdout

    def configure(self, prompt, page, heading):
        """Puts a section's YAML block into the member's kvd.yaml."""
        config, settings = self.machines[prompt].path(CONFIG), block(page, heading, "yaml")
        text = config.read_text("utf-8")
        for option in re.findall(r"(?m)^[\w-]+:", settings):
            text = re.sub(r"(?m)^%s.*\n" % option, "", text)
        config.write_text(text + settings, "utf-8")

    def wait_healthy(self, prompt):
        eventually("the cluster is healthy",
                   lambda: self.must(prompt, "kvctl endpoint health --cluster"), SECONDS, 0.3)

    def install_as_in_the_guide(self):
        """Three members, the user app on its host, and the administrator alice on admin."""
        self.follow("guide/install.md", "2. Create the cluster")
        self.follow("guide/users.md", "Add an administrator")
        self.follow("guide/users.md", "Log in from a laptop or workstation")
        self.follow("guide/users.md", "Add a user")

    def assert_followed(self, page, *elsewhere):
        """Every section with commands has run, except those headings, which other tests cover."""
        self.assertEqual(sections_with_commands(page) - self.followed,
                         {(page, heading) for heading in elsewhere})


def main():
    names.run_isolated()
    report.main()
