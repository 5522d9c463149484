#!/usr/bin/env tests/tools/python
"""Checks the manual against the product: documented commands print the documented output, the
reference pages match the programs, and every link and file name resolves.

On the pages that Commands lists, each "sh" block is run, and a "text" block directly after it is
its expected output. "sh slow" blocks and the quick start run only when SLOW is set (make soak).
"""

import glob
import os
import re
import shutil
import subprocess
import tempfile
import unittest

from tests.harness import ROOT, cluster, report, secure

STAGE = 1
NEEDS = ["servers"]

KVCTL = os.path.join(ROOT, "build", "kvctl")
SLOW = bool(os.environ.get("SLOW"))
QUICK_SECONDS, SLOW_SECONDS = 60, 1200  # of all blocks of a page

FENCE = re.compile(r"^```(.*)\n((?:(?!```).*\n)*)```$", re.MULTILINE)
MARK = "--- block %d"
IN_A_FOLDER = "```sh\nexport PATH=\"$PWD/build:$PATH\"; cd \"$(mktemp -d)\"\n```\n"
RELEASED_LINKS = {
    "docs/backup.md#verify-and-monitor-backups", "docs/external-ca.md#rotate-certificates",
    "docs/failure-modes.md#full-disk", "docs/failure-modes.md#network-partition",
    "docs/guide/disasters.md#replace-a-member", "docs/guide/disasters.md#restore-a-cluster",
    "docs/membership.md#recover-from-quorum-loss", "docs/membership.md#undo-a-recovery",
    "docs/standby-cluster.md#failback",
}
# What differs from run to run. Counts are compared exactly.
LOOSE = (
    (r'(cluster_id|member_id)":"[1-9]\d*', r'\1":"ID'),  # decimal, so of any length
    (r"\b([0-9a-f]{16}|\d{17,20})\b", "ID"),
    (r"\b\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\b", "TIME"),
    (r"^Error: 127[\d.]+:\d+:", "Error: ENDPOINT:"),
    (r"\b\d+(\.\d+)?s\b", "SECONDS"),
    (r"\bby \S+ on \S+, pid \d+", "by SOMEBODY"),
    (r"\b(revision|token) \d+", r"\1 N"),
    (r'(revision|raft_term)":"\d+', r'\1":"N'),
    (r"^ *\d+(?= +TIME)", "N"),  # the revision column of kvctl log and blame
    (r"\s+", " "),
)


def page(name):
    with open(os.path.join(ROOT, name), encoding="utf-8") as file:
        return file.read()


def run(*command, **more):
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False,
                          **more).stdout


# ---- commands ----

def blocks(text):
    """Pairs of a command block and its documented output, or None."""
    found = FENCE.findall(text)
    for i, (language, body) in enumerate(found):
        if language == "sh" or language == "sh slow" and SLOW:
            told = found[i + 1] if i + 1 < len(found) else ("", "")
            yield body, told[1] if told[0] == "text" else None


def loosely(line):
    for pattern, word in LOOSE:
        line = re.sub(pattern, word, line)
    return line.strip()


def lines(text):
    return [loosely(line) for line in text.splitlines() if line.strip()]


def run_blocks(text, environment, folder):
    """Runs the blocks of a page in one shell; returns each with its documented and actual
    output."""
    pairs = list(blocks(text))
    script = "".join("echo '%s'\n%s\n" % (MARK % i, body) for i, (body, _) in enumerate(pairs))
    ended = subprocess.run(["bash", "-c", script], cwd=folder, env=environment, text=True,
                           stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                           stderr=subprocess.STDOUT, check=False,
                           timeout=SLOW_SECONDS if SLOW else QUICK_SECONDS)
    for i, (body, told) in enumerate(pairs):
        yield body, told, ended.stdout.partition(MARK % i + "\n")[2].partition(MARK % (i + 1))[0]


def mismatches(text, environment, folder):
    wrong = []
    for body, told, printed in run_blocks(text, environment, folder):
        if told is None and re.search(r"^Error: |: command not found$", printed, re.MULTILINE) or \
                told is not None and lines(printed) != lines(told):
            wrong.append("%s\nprints\n%s\ninstead of\n%s" % (body, printed, told or "no error"))
    return "\n".join(wrong)


class Commands(unittest.TestCase):
    """Runs in a directory where deploy/cluster finds the ports of the test's members."""

    maxDiff = None

    def mismatches(self, text):
        with cluster.Cluster("docs") as members:
            members.start_and_wait()
            with open(os.path.join(members.folder, "ports"), "w", encoding="ascii") as file:
                for one in members.members:
                    print(one.name, one.client_port, one.peer_port, file=file)
            environment = dict(
                cluster.environment(), KVD_DIR=members.folder, TMPDIR=members.folder,
                KVCTL_ENDPOINTS=",".join(one.endpoint for one in members.members))
            return mismatches(text, environment, ROOT)

    def test_readme(self):
        """The test's members replace those of deploy/up, which tests/tools/bare runs."""
        text = re.sub(r"^(apt-get|\./deploy/up|\./tests/check|make down)\b.*\n", "",
                      page("README.md"), flags=re.MULTILINE)
        documented = "".join(told or "" for _, told in blocks(text))
        self.assertRegex(documented, "(?s)^OK\n.*released .*not held with this token")
        self.assertNotIn("apt-get", "".join(body for body, _ in blocks(text)))
        self.assertEqual(self.mismatches(text), "")

    @unittest.skipUnless(SLOW and os.path.exists(os.path.join(ROOT, ".git")), "only in make soak")
    def test_quick_start(self):
        """Exactly as documented, from a clone to the first key."""
        folder = os.path.join(cluster.WORK, "docs-clone")
        shutil.rmtree(folder, ignore_errors=True)
        os.makedirs(folder)
        text = re.sub(r"^\./tests/check\b.*\n", "", page("README.md"), flags=re.MULTILINE)
        text = text.replace("\n./deploy/up", "\ngit clone -q '%s' kvd\ncd kvd\n./deploy/up" % ROOT)
        text = re.sub(r"^(\./deploy/up\b.*\n)",
                      r"\1export KVCTL_ENDPOINTS=$(deploy/cluster endpoints)\n", text,
                      flags=re.MULTILINE)
        self.assertIn("KVCTL_ENDPOINTS=$(", text)
        try:
            printed = [out for _, _, out in run_blocks(text, cluster.environment(), folder)]
            self.assertIn("OK\nOK\nreleased /locks/app/deploy", printed[1])
            self.assertIn("not held with this token", printed[2])
            self.assertIn("m1 stopped\n", printed[-1])
        finally:
            run(os.path.join(folder, "kvd", "deploy", "cluster"), "down")
        shutil.rmtree(folder)

    def test_tour(self):
        text = re.sub(r"^\./deploy/up\b.*\n", "", page("docs/tutorial.md"), flags=re.MULTILINE)
        self.assertGreater(len(list(blocks(text))), 10)
        self.assertEqual(self.mismatches(text), "")

    def test_load(self):
        self.assertEqual(self.mismatches(IN_A_FOLDER + page("docs/load.md")), "")

    def test_json(self):
        self.assertEqual(self.mismatches(page("docs/json-gateway.md")), "")

    def test_wrong_documented_output_is_detected(self):
        text = "```sh\necho 8080; echo exit code 4\n```\n```text\n%s\nexit code %d\n```\n"
        self.assertEqual(mismatches(text % ("8080", 4), None, ROOT), "")
        self.assertNotEqual(mismatches(text % ("9090", 4), None, ROOT), "")
        self.assertNotEqual(mismatches(text % ("8080", 5), None, ROOT), "")
        text = "```sh\necho 2 keys at revision 7\n```\n```text\n%d keys at revision 9\n```\n"
        self.assertEqual(mismatches(text % 2, None, ROOT), "")
        self.assertNotEqual(mismatches(text % 3, None, ROOT), "")
        self.assertNotEqual(mismatches("```sh\nno-such-program\n```\n", None, ROOT), "")


class Install(unittest.TestCase):
    """The parts of docs/external-ca.md that need no machines."""

    def part(self, *numbers):
        text = page("docs/external-ca.md")
        return "".join(re.split(r"^## ", text, flags=re.MULTILINE)[number] for number in numbers)

    def folder(self):
        made = tempfile.TemporaryDirectory()
        self.addCleanup(made.cleanup)
        return made.name

    def test_configuration(self):
        folder = self.folder()
        certificates = FENCE.findall(self.part(2))[0][1].partition("\nfor ")[0]
        run("bash", "-c", certificates.replace("kvctl", KVCTL, 1), cwd=folder)
        for kind in ("lib", "backups", "log"):
            os.makedirs(os.path.join(folder, kind, "kvd"))
        text = FENCE.findall(self.part(3))[0][1].replace("/var/", folder + "/")
        for i in "123":
            own = text.replace("@", i).replace("/etc/kvd/member", "%s/certs/m%s" % (folder, i))
            path = os.path.join(folder, "kvd.yaml")
            with open(path, "w", encoding="utf-8") as file:
                file.write(own.replace("/etc/kvd", folder + "/certs"))
            self.assertIn("configuration is valid",
                          run(cluster.SERVER, "--check-config", "--config-file", path))

    def test_users_and_console(self):
        text = self.part(5, 6).replace("add anna", "add anna:secret") \
            .replace("openssl pkcs12", "openssl pkcs12 -passout pass:secret")
        options = {"--client-cert-auth": None, "--bcrypt-cost": "4"}
        with secure.SecureCluster("docs-install", size=1, options=options) as members:
            member = members.start_and_wait().members[0]
            environment = dict(
                cluster.environment(), PATH="%s/build:%s" % (ROOT, os.environ["PATH"]),
                KVCTL_ENDPOINTS=member.client_url, KVCTL_CACERT="certs/ca.crt",
                KVCTL_CERT="certs/root.crt", KVCTL_KEY="certs/root.key")
            os.rename(members.pki, os.path.join(members.folder, "certs"))
            self.assertEqual(mismatches(text, environment, members.folder), "")
            self.assertTrue(os.path.getsize(os.path.join(members.folder, "anna.p12")))
            for name, answer in (("app", "OK"), ("anna", "permission denied")):
                told = run("bash", "-c", "kvctl put /app/a b 2>&1", cwd=members.folder, env=dict(
                    environment, KVCTL_CERT="certs/%s.crt" % name, KVCTL_KEY="certs/%s.key" % name))
                self.assertIn(answer, told)


# ---- tables ----

def rows(name, heading=None):
    """The cells of a page's table rows that start with code or a number, without backticks.
    With a heading, only the rows up to the next heading of the same or a higher level."""
    text = page(name)
    if heading:
        level = heading.split(" ")[0]
        text = text.partition("\n%s\n" % heading)[2]
        assert text, "%s has no heading %s" % (name, heading)
        text = re.split(r"^#{1,%d} " % len(level), text, maxsplit=1, flags=re.MULTILINE)[0]
    return [[cell.strip().replace("`", "") for cell in line.strip("|").split(" | ")]
            for line in text.splitlines() if re.match(r"\| [`\d]", line)]


def options():
    """Name, default and description of each option in kvd --help."""
    text = re.sub(r"\n {20,}", "  ", run(cluster.SERVER, "--help"))
    for name, help_text in re.findall(r"^  (--[a-z-]+(?: \S+)?)  +(.*)$", text, re.MULTILINE):
        description, _, default = " ".join(help_text.split()).partition(" (default: ")
        yield name, default[:-1], description


def metrics():
    """Name, type and help of each metric of a running member. Some require TLS."""
    with secure.SecureCluster("docs-metrics", size=1) as members:
        text = members.start_and_wait().members[0].page("/metrics")
    found = re.findall(r"^# HELP (\S+) (.*)\n# TYPE \1 (\S+)$", text, re.MULTILINE)
    assert len(found) == text.count("# TYPE ")
    return [(name, kind, help_text) for name, help_text, kind in found]


def exit_codes():
    return set(re.findall(r"^ +(\d+)  \S", run(KVCTL, "help", "exit-codes"), re.MULTILINE))


def events():
    """Name and level of each log event in the daemon's sources."""
    call = re.compile(
        r'\b(?:log_(debug|info|warn|error)\(|log_write(?:_always)?\((.*?),|'
        r'(peer_say|dial_say)\(.*?,)\s*'
        r'(?:\w+ \? )?"([a-z0-9-]+)"(?: : "([a-z0-9-]+)")?,', re.DOTALL)
    found = set()
    for folder in ("node", "kv", "raftlog", "proto", "cli/setup"):
        for path in glob.glob(os.path.join(ROOT, folder, "**", "*.c"), recursive=True):
            if path.endswith("failpoint.c"):  # not in release builds
                continue
            with open(path, encoding="utf-8") as file:
                text = file.read()
            for level, given, peer, *names in call.findall(text):
                levels = [level] if level else ["warn"] if peer else \
                    re.findall(r"LOG_([A-Z]+)", given) or ["INFO", "WARN"]
                found |= {(name, one.lower()) for name in names if name for one in levels}
    return found


class Tables(unittest.TestCase):
    """The tables and the programs list the same items."""

    maxDiff = None

    def same(self, told, real):
        told = list(told)
        self.assertEqual(len(told), len(set(told)), "a row is there twice")
        self.assertEqual(sorted(told), sorted(real))

    def test_options(self):
        text = page("docs/server-options.md").partition("\n## etcd options\n")[0]
        headings = re.findall(r"^## .* options$", text, re.MULTILINE)
        self.same([tuple(row) for heading in headings
                   for row in rows("docs/server-options.md", heading)], options())

    def test_metrics(self):
        self.same([tuple(row) for row in rows("docs/metrics.md")], metrics())

    def test_exit_codes(self):
        self.same([row[0] for row in rows("docs/kvctl.md", "## Exit codes")], exit_codes())

    def test_events(self):
        self.same([(name, level) for row in rows("docs/log-events.md")
                   for name in row[0].split(", ") for level in row[1].split(", ")], events())


class Generated(unittest.TestCase):
    """The committed reference pages equal the output of their generators."""

    def check(self, name, *command):
        ended = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=60,
                               check=False)
        self.assertEqual(ended.returncode, 0, ended.stderr)
        self.assertEqual(page(name), ended.stdout, "%s is outdated; run make reference" % name)

    def test_server_options(self):
        name = "docs/server-options.md"
        self.check(name, "deploy/reference", "--stdout", name)

    def test_metrics(self):
        self.check("docs/metrics.md", "deploy/reference", "--stdout", "docs/metrics.md")

    def test_kvctl(self):
        self.check("docs/kvctl.md", "deploy/man/kvctl-reference", KVCTL)


# ---- links and names ----

def anchors(text):
    """The anchors that GitHub generates from the headings."""
    text = FENCE.sub("", text)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")
            for heading in re.findall(r"^#+ (.*)$", text, re.MULTILINE)}


def links(text):
    return re.findall(r"\]\(([^)\s]+)\)", FENCE.sub("", text))


def dead_links(path):
    with open(path, encoding="utf-8") as file:
        text = file.read()
    for target in links(text):
        if re.match(r"[a-z]+:", target):
            continue
        name, _, anchor = target.partition("#")
        there = os.path.normpath(os.path.join(os.path.dirname(path), name)) if name else path
        if not os.path.exists(there):
            yield "%s: %s" % (path, target)
        elif anchor and there.endswith(".md"):
            with open(there, encoding="utf-8") as file:
                if anchor not in anchors(file.read()):
                    yield "%s: %s" % (path, target)


def pages():
    """All pages except those in build/, which has copies of other versions."""
    found = glob.glob(os.path.join(ROOT, "*.md"))
    for folder in os.listdir(ROOT):
        if folder != "build":
            found += glob.glob(os.path.join(ROOT, folder, "**", "*.md"), recursive=True)
    return found


def named_files(text):
    """Source paths and bare C file names in code spans. Four capitals mark a placeholder."""
    found = re.findall(r"`((?:node|kv|raftlog|proto|cli|tests|deploy)/[\w./*-]*|"
                       r"\w+\.(?:c|h|def))`", FENCE.sub("", text))
    return [name for name in found if not re.search("[A-Z]{4}", name)]


def sources():
    found = subprocess.run(["grep", "-rhoE", r"\b[a-z0-9_]+\(", "--include=*.[ch]", "node", "kv",
                            "raftlog", "proto", "cli"], cwd=ROOT, capture_output=True, text=True,
                           timeout=60, check=True).stdout
    return set(found.split())


class Names(unittest.TestCase):
    def test_each_link_resolves(self):
        self.assertGreater(len(pages()), 10)
        self.assertEqual([link for path in pages() for link in dead_links(path)], [])

    def test_each_link_that_programs_and_alerts_print_resolves(self) -> None:
        """Installed programs and alert rules keep their links, so those of 0.9.0 count too."""
        printed = set(run("grep", "-rhoIE", r"docs/[a-z0-9/-]+\.md(#[a-z0-9-]+)?", "cli", "node",
                          "deploy", cwd=ROOT).split())
        self.assertGreater(len(printed), 20)
        for link in sorted(printed | RELEASED_LINKS):
            name, _, anchor = link.partition("#")
            self.assertIn(anchor, anchors(page(name)) | {""}, link)

    def test_the_changes_are_those_of_this_version(self):
        """The changelog has one version, which may be unreleased, and links to the others."""
        version = re.search(r"^VERSION := (.*)$", page("Makefile"), re.MULTILINE)[1]
        text = page("CHANGELOG.md")
        self.assertEqual(re.findall(r"(?m)^## (.*)", text)[1:], ["Earlier versions"])
        earlier = links(text.partition("\n## Earlier versions\n")[2])
        self.assertCountEqual(earlier, glob.glob("docs/changelog/*.md", root_dir=ROOT))
        dated = re.findall(r"(?m)^##? (\d\S*) - \d{4}-\d\d-\d\d$", text + page(earlier[0]))
        self.assertEqual(dated[0], version)

    def test_each_page_is_in_the_contents(self):
        """The README links to every page in docs/, and adr/README.md to every decision."""
        for index, pattern in (("README.md", "docs/*.md"), ("docs/adr/README.md", "[0-9]*.md")):
            folder = os.path.join(ROOT, os.path.dirname(index))
            found = {os.path.relpath(path, folder)
                     for path in glob.glob(os.path.join(folder, pattern))}
            self.assertGreater(len(found), 20)
            linked = {target.partition("#")[0] for target in links(page(index))}
            self.assertEqual(sorted(found - linked), [], index)

    def test_each_named_file_exists(self):
        bare = {name for folder in ("node", "kv", "raftlog", "proto", "cli", "tests", "deploy")
                for _, _, names in os.walk(os.path.join(ROOT, folder)) for name in names}
        named = [(os.path.relpath(path, ROOT), name)
                 for pattern in ("docs/**/*.md", "tests/*.md")
                 for path in glob.glob(os.path.join(ROOT, pattern), recursive=True)
                 for name in named_files(page(path))]
        self.assertGreater(len(named), 80)
        self.assertEqual([(path, name) for path, name in named if name not in bare and
                          not glob.glob(os.path.join(ROOT, name))], [])

    def test_each_named_function_exists(self):
        text = "".join(page("docs/%s.md" % name) for name in (
            "architecture", "contributing", "internals/durability", "internals/formats"))
        functions = re.findall(r"`([a-z0-9_]+\()\)`", text)
        self.assertGreater(len(functions), 20)
        self.assertEqual(sorted(set(functions) - sources() - {"module_verb("}), [])

    def test_each_cited_invariant_exists(self):
        an_id = r"\b[A-Z]\d+\b"
        lines = [line for path in glob.glob("docs/*/*.md", root_dir=ROOT)
                 for line in re.findall(r"(?m)^\[?Invariants?[]:].*", page(path))]
        cited = set(re.findall(an_id, " ".join(lines)))
        self.assertGreater(len(cited), 30)
        listed = re.findall(r"(?m)^\|\W*(%s)" % an_id, page("docs/internals/invariants.md"))
        self.assertEqual(sorted(cited - set(listed)), [])


if __name__ == "__main__":
    report.main()
