"""The errors of releases up to 0.2.0, which have only a message.

No other module parses one of our messages (tests/unit/test_tidy_messages.py).
"""

import re

from velocity._core.errors import VelocityError

# Clients of every release compare the bytes of this error, so it must not change.
_STOPS = "the server stops: connect again, or to another"
STOP_DATA = {"type": "UnavailableError", "args": [_STOPS], "attributes": {"outcome": "not-applied"}}

_MESSAGE = (
    r"(?s)(?:(?P<position_noun>operation|item) (?P<position>\d+): )?(?P<problem>.*?)"
    r"(?:\. (?P<effect>Nothing was changed|The request had no effect"
    r"|The outcome is unknown, [\w ]+))?"
    r"(?:\. Did you mean ['\"](?P<suggestion>.*)['\"]\?)?"
    r"(?:(?:\. C| Otherwise, c)reate it with (?P<call>.*))?"
)
_CODES = {
    "shutting_down": _STOPS,
    "unsupported_method": "the server does not support the method |this server knows no call ",
    "not_a_cluster": "this database is (not part|no node) of a cluster",
    "collection_not_found": "collection '[^']*' does not exist",
    "collection_dropped": "collection '[^']*' was (dropped|renamed)",
    "document_not_found": "collection '[^']*' has no document ",
    "id_mismatch": r"\S+ '_id': a document's id cannot be changed[: ]",
    "document_exists": "document .* already exists in collection ",
}


def recover_attributes(error: VelocityError) -> None:
    """Derive the attributes of an older server's error from its message, which stays the same."""
    if found := re.fullmatch(_MESSAGE, error.problem):
        error.problem, error.effect = found["problem"], found["effect"]
        error.remedy = found["call"] and f"Create it with {found['call']}"
        error.suggestions = (found["suggestion"],) if found["suggestion"] else ()
        if found["position"]:
            error.position, error.position_noun = int(found["position"]), found["position_noun"]
    codes = (code for code, start in _CODES.items() if re.match(start, error.problem))
    error.code = next(codes, error.code)
