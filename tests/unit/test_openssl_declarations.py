"""The core's declarations of OpenSSL's functions and constants agree with OpenSSL's headers."""

import os
import shlex
import subprocess
from pathlib import Path

import pytest

from support.waiting import DEADLINE

CORE = Path(__file__).parents[2] / "velocity" / "_core"
HEADERS = """
#define const  /* the versions differ in it, which does not affect a call */
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
static_assert(OPENSSL_VERSION_MAJOR >= 3, "");
"""
COMPARISON = """
#include "serve/transport/openssl.h"
#define REDECLARE(result, name, ...) result name(__VA_ARGS__);
#define EXISTS(result, name, ...) static_assert(sizeof &name, #name);
#define EQUAL(name, value) static_assert(name == value, #name);
OPENSSL_FUNCTIONS(EXISTS)
OPENSSL_FUNCTIONS(REDECLARE)
OPENSSL_CONSTANTS(EQUAL)
"""


def compile_errors(source):
    command = [
        *shlex.split(os.environ.get("CC", "cc")),
        "-std=gnu23",
        "-w",
        "-fsyntax-only",
        "-I",
        CORE,
        "-xc",
        "-",
    ]
    return subprocess.run(
        command, input=source, capture_output=True, text=True, timeout=DEADLINE
    ).stderr


@pytest.mark.slow
def test_declarations_match_the_headers():
    if compile_errors(HEADERS):
        pytest.skip("the development package of OpenSSL 3 or 4 is not installed")
    assert compile_errors(HEADERS + COMPARISON) == ""
    assert compile_errors(HEADERS + COMPARISON + "REDECLARE(long, SSL_do_handshake, SSL *)")
