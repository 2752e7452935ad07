"""Keeps the passwords of URLs out of messages.

A message may quote any argument, escaped or truncated, so the arguments are registered and each
message is searched for their secrets.
"""

import re
import string
from collections.abc import Iterable

MASK = "***"

_SCHEME = re.compile(r"[^:]*(?:://+|:/|//)")  # also a mistyped one
_ESCAPING = string.whitespace + "\\'\""  # what quoting a word can add, remove or change
_OPTION = re.compile(r"((?:password|properties|secret|token)=)([^&]+)", re.IGNORECASE)

_secrets: set[tuple[str, str]] = set()  # each with the text that precedes it


def register(words: Iterable[str]) -> None:
    """Remember the secrets in these arguments for the rest of the process."""
    _secrets.update(secret for word in words for secret in _secrets_in(word))


def has_secret(word: str) -> bool:
    return bool(_secrets_in(word))


def redacted(text: str) -> str:
    """Mask the registered secrets, including those whose end is cut off."""
    for lead, secret in sorted(_secrets, key=lambda each: -len(each[1])):
        text, *parts = text.split(lead)
        for part in parts:
            size = max(_quoted_size(part, form) for form in (secret, repr(secret)))
            text += lead + (MASK + part[size:] if size else part)
    return text


def _quoted_size(text: str, secret: str) -> int:
    """Return the number of characters at the start of a text that quote the start of a secret."""
    size = 0
    for character in (each for each in secret if each not in _ESCAPING):
        rest = text[size:].lstrip(_ESCAPING)
        if not rest.startswith(character):
            break
        size = len(text) - len(rest) + 1
    return size


def _secrets_in(word: str) -> list[tuple[str, str]]:
    """A password may have characters that should have been percent-encoded."""
    if word.lstrip()[:1] in "{[":  # JSON
        return []
    word = re.sub(r"^--[\w-]+=", "", word)
    found = _OPTION.findall(word) if "?" in word else []
    credentials, _, server = word.rpartition("@")
    scheme = _SCHEME.match(credentials)
    user, colon, password = credentials[scheme.end() if scheme else 0 :].partition(":")
    is_url = scheme or ":" in server or "/" in server  # unlike an id such as user:ada@example.com
    return [*found, (user + colon, password)] if password and is_url else found
