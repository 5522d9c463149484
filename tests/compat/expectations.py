"""Selects the tests of a released test file, and makes those with a listed difference expect it.

tests/compat/promised copies this module beside that file, so it imports nothing of today's tree.
"""

import contextlib
import functools
import inspect
import traceback
import unittest


def expecting(method, lines):
    """A test that passes if the method, or its subtests, fail at exactly these lines of the file
    that defines it."""
    file = inspect.unwrap(method).__code__.co_filename

    @functools.wraps(method)
    def test(self):
        failed = set()

        @contextlib.contextmanager
        def tolerated(*_, **__):
            try:
                yield
            except unittest.SkipTest:
                raise
            except Exception as error:
                reached = {frame.lineno for frame in traceback.extract_tb(error.__traceback__)
                           if frame.filename == file}.intersection(lines)
                if not reached:
                    raise
                failed.update(reached)

        self.subTest = tolerated
        with tolerated():
            method(self)
        self.assertEqual(sorted(failed), sorted(lines),
                         "tests/compat/corrected lists a failure that did not occur")
        print("fails as tests/compat/corrected says: ", end="", flush=True)
    return test


def install(module, listed, only, is_checked):
    """`module` is the file's globals, and `listed` maps test names to the lines where they fail.
    `only` has the names of the classes and tests to run, or is None for all. Listed tests are
    left out unless `is_checked`."""
    loader = unittest.defaultTestLoader
    names_of = loader.getTestCaseNames
    methods = [(case, name, getattr(case, name)) for case in module.values()
               if isinstance(case, type) and issubclass(case, unittest.TestCase)
               for name in names_of(case)]

    def spellings(case, name):
        return {case.__name__, name, case.__name__ + "." + name}

    known = set().union(*(spellings(case, name) for case, name, _ in methods))
    if unknown := sorted({*listed, *(only or ())} - known):
        raise SystemExit("%s has no test named %s" % (module["__file__"], ", ".join(unknown)))
    for case, name, method in methods:
        for entry in spellings(case, name).intersection(listed):
            setattr(case, name, expecting(method, listed[entry]))

    def is_chosen(case, name):
        if spellings(case, name).intersection(listed):
            return is_checked
        return only is None or spellings(case, name).intersection(only)

    loader.getTestCaseNames = lambda case: [name for name in names_of(case)
                                            if is_chosen(case, name)]
