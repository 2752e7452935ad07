"""Removes documents and their values from the driver's errors.

A reply can quote the command, a stored document, an index key or the operand of an expression, in
any form. So the server's text is kept only for the codes that are known to describe servers.
"""

import re
from collections.abc import Container, Mapping
from typing import Any

from bson.errors import BSONError
from pymongo.errors import DocumentTooLarge, PyMongoError

WRITE_COUNTS = "nInserted", "nUpserted", "nMatched", "nModified", "nRemoved"
_KEPT = "code", "codeName", "errorLabels", "index", *WRITE_COUNTS
_NESTED = "writeErrors", "writeConcernErrors"
# They distinguish the causes that share a code.
_PHRASES = re.compile("parallel arrays|too many indexes|notablescan|Regular expression")
# The end of a rejection by a fence index (definitions/fences.py), which follows the document.
FENCED = re.compile(r"geo element must be an array or object: g: \d+$")
# From the first object on, except for a read preference or a transaction number.
_QUOTATION = re.compile(r'\{(?! ?(mode: "\w+"|txnNumber: \d+) ?\}).*', re.DOTALL)
_OMITTED = "its message is omitted, because it may quote documents. See the server's log"


def redact(error: BaseException, readable: Container[object], outer: BaseException | None) -> None:
    """Redact the driver's errors in an exception's chain, in place.

    They keep their types, codes and labels. `readable` has the codes whose text is kept. The
    chain ends before `outer`, which the caller was already handling, and may be the program's own.
    """
    chain, seen = [error], {id(outer)}
    while chain:
        each = chain.pop()
        if id(each) not in seen:
            seen.add(id(each))
            _redact_one(each, readable)
            chain += [link for link in (each.__cause__, each.__context__) if link is not None]


def _redact_one(error: BaseException, readable: Container[object]) -> None:
    if isinstance(error, BSONError) and not isinstance(error, DocumentTooLarge):
        error.args = ("a value or a field name is not valid in BSON",)
        error.__cause__ = error.__context__ = None
        error._document = None  # type: ignore[attr-defined]
    elif isinstance(error, PyMongoError):
        details = getattr(error, "details", None)
        if isinstance(details, dict) and details:
            reply = _redacted(details, readable)
            details.clear()
            details.update(reply)
            first = next((reply[name][0] for name in _NESTED if reply.get(name)), reply)
            message = f"error {first.get('code')}: {first.get('errmsg')}"
        else:  # a timeout can quote the error before it
            message = str(error).partition(", full error: ")[0]
        error.args, error._message = (message,), message


def _redacted(reply: Mapping[str, Any], readable: Container[object]) -> dict[str, Any]:
    kept = {name: reply[name] for name in _KEPT if name in reply}
    for name in _NESTED:
        if name in reply:
            kept[name] = [_redacted(each, readable) for each in reply[name]]
    if failure := reply.get("writeConcernError"):
        kept["writeConcernError"] = _redacted(failure, readable)
    if reply.get("errInfo", {}).get("wtimeout"):
        kept["errInfo"] = {"wtimeout": True}
    if text := reply.get("errmsg"):
        if reply.get("code") in readable:
            kept["errmsg"] = _QUOTATION.sub("...", text)
        elif phrase := FENCED.search(text) or _PHRASES.search(text):
            kept["errmsg"] = phrase[0]
        else:
            kept["errmsg"] = "; ".join(filter(None, (reply.get("codeName"), _OMITTED)))
    return kept
