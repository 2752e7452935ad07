"""A function whose header comment requires commit_lock asserts the lock in debug builds."""

import re
from pathlib import Path

CORE = Path(__file__).parents[2] / "velocity" / "_core"
# A comment and the declarations after it, up to the next comment or empty line.
DECLARED = re.compile(r"/\*((?:(?!\*/).)*)\*/\n((?:(?!/\*|\n\n|\n#).)*)", re.DOTALL)
REQUIRES = re.compile(r"\bRequires?:? (?:commit_lock|the commit lock)\b(?! or| is not)")
# The first comment of a header may state the requirement for all of its functions.
ALL_REQUIRE = re.compile(
    r"Threads: (?:requires )?commit_lock(?!, unless| guards)|All functions require commit_lock"
)
# Only these types give access to the lock. Other functions are checked where they are called.
CAN_CHECK_LOCK = r"(\w+)\((?:const )?(?:struct )?(?:vel_engine|vel_log|keydir_cursor) \*"


def unwrapped(comment):
    return re.sub(r"\s*\n \* ?", " ", comment)


def requiring(header):
    """The functions of a header that require the lock and can check it."""
    (first, _), *blocks = DECLARED.findall(header)
    names = set()
    if ALL_REQUIRE.search(unwrapped(first)):
        names = set(re.findall(rf"\b{CAN_CHECK_LOCK}[^;{{]*;", header))
    for comment, declarations in blocks:
        declared = set(re.findall(CAN_CHECK_LOCK, declarations))
        if REQUIRES.search(unwrapped(comment)):
            names |= declared
        elif re.search("Takes commit_lock|Needs no lock", unwrapped(comment)):
            names -= declared
    return names


def test_functions_check_the_lock_that_they_require():
    code = "\n".join(path.read_text() for path in sorted(CORE.glob("*/**/*.[ch]")))
    required = set().union(*(requiring(header.read_text()) for header in CORE.glob("*/**/*.h")))
    assert {
        "publish_put",
        "index_plan",
        "engine_undo",
        "plan_batch",
        "log_roll",
        "obsolete_add",
    } <= required
    for name in sorted(required):
        body = re.search(rf"^\w[\w *]*\b{name}\([^;{{}}]*\) {{\n(.*)", code, re.MULTILINE)
        assert body, name
        assert re.search(r"_requires_(lock|mutex)\(", body[1]), (
            f"{name} does not begin with the check"
        )
