"""Decodes the small files that people write by hand: settings, tokens and keys."""

import codecs


def decode_text(data: bytes) -> str:
    """Decode UTF-8, or UTF-16 after its byte order mark. The result lacks the mark."""
    is_utf16 = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return data.decode("utf-16" if is_utf16 else "utf-8-sig")
