"""Describes TLS failures in plain words. It does not import `ssl`, which is slow to load."""

import re

# OpenSSL's prefix and source position, as in "[SSL: CODE] text (_ssl.c:1006)".
_INTERNALS = re.compile(r"\[(?:SSL|X509)\b[^\]]*\] ?| ?\(_ssl\.c:\d+\)|_ssl\.c:\d+: ")
# X.509 verification codes.
_WRONG_HOST = (62, 64)  # host name, IP address
_WRONG_TIME = (9, 10)  # not yet valid, expired
REVOKED = 23
_NOT_TLS = ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE", "PACKET_LENGTH_TOO_LONG")
_REJECTED = ("CERTIFICATE", "UNKNOWN_CA", "DECRYPT_ERROR")  # parts of the names of alerts
_RENEW = "Check the clocks, or issue a new certificate"


def without_internals(text: str) -> str:
    """Remove OpenSSL's error code and source position from a message."""
    return _INTERNALS.sub("", text)


def tls_mistake(error: BaseException) -> tuple[str, str] | None:
    """Return the cause and the remedy of a client's TLS error, or None for any other error."""
    code = getattr(error, "verify_code", None)
    if code in _WRONG_HOST:
        return (
            "the server's certificate is not valid for this host",
            "Connect to a host name or IP address that the certificate lists",
        )
    if code is not None:
        detail = getattr(error, "verify_message", code)
        if code in _WRONG_TIME:
            return f"the server's {detail}", _RENEW
        if code == REVOKED:
            return "the server's certificate is revoked", "Give the server a new certificate"
        return (
            f"the server's certificate is not trusted: {detail}",
            "Use the CA that issued the server's certificate",
        )
    reason = str(getattr(error, "reason", ""))
    if reason in _NOT_TLS:
        return (
            "the server does not use TLS",
            "Connect without TLS, or start the server with a certificate",
        )
    if reason.endswith("ALERT_CERTIFICATE_EXPIRED"):
        return "the server rejected the client's certificate as expired", _RENEW
    if "ALERT" in reason and any(part in reason for part in _REJECTED):
        return (
            "the server rejected the client's certificate",
            "Use a valid certificate from the CA that the server trusts",
        )
    return None
