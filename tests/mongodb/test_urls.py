"""URLs: what is accepted, and that no error shows a password."""

import random
import socket
from urllib.parse import quote_plus

import pytest

import velocity
from support.mongodb import everything_in
from velocity import ConfigError, TLSConfig
from velocity.py.mongodb.client.url import parse

SEPARATORS = [*"@:/?#&;=%,[]+ .\\\n\0é", "%2", "%40", "://", ":1/", "?appName=", "&tls=", "@h/d?"]


@pytest.fixture
def address():
    """A port on which nothing listens."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{reserved.getsockname()[1]}"


def random_password(rng):
    """Each word has the text "zq", which no message has."""
    words = [rng.choice(["zq", "zq7", "7zq", "Azq_b"]) for _ in range(rng.randint(1, 4))]
    return "".join(word + "".join(rng.choices(SEPARATORS, k=rng.randint(0, 2))) for word in words)


def test_encoded_passwords_arrive_unchanged():
    rng = random.Random(1)
    for _ in range(2000):
        password = random_password(rng)
        encoded = quote_plus(password)
        url = parse(f"mongodb://ada:{encoded}@h:1,i/d?tlsCertificateKeyFilePassword={encoded}")
        assert url.location == "mongodb://h:1,i/d" and "zq" not in repr(url)
        assert url.settings["password"] == url.settings["tlsCertificateKeyFilePassword"] == password


@pytest.mark.parametrize(
    "form",
    [
        "mongodb://ada:{}@host/shop",
        "mongodb://ada:{}@host",
        "mongodb://ada:1{}@host:27017,other/shop?tls=true",
        "mongodb+srv://ada:{}@host/?authSource=admin",
        "mongodb://host/shop?tlsCertificateKeyFilePassword={}",
        "mongodb://host/shop?authMechanismProperties=TOKEN:{}&tls=true",
    ],
)
def test_unencoded_passwords_are_never_shown(form):
    rng, rejected = random.Random(form), 0
    for _ in range(3000):
        url = form.format(random_password(rng))
        try:
            shown = repr(parse(url))
        except ConfigError as error:
            shown, rejected = everything_in(error), rejected + 1
        assert "zq" not in shown, url
    assert rejected > 100


@pytest.mark.parametrize(
    ("url", "message"),
    [
        ("mongodb://ada:zq@{}", "must name a database"),
        ("mongodb://ada:zq@{}/a.b", "must name a database"),
        ("mongodb://ada:z@zq@{}/shop", "Percent-encode"),
        ("mongodb://:zq@{}/shop", "USER:PASSWORD"),
        ("mongodb://ada:zq@{}/shop\n", "line break"),
        ("mongodb://ada:zq@{}/shop?tlsCaFlie=x", "'tlsCaFlie'. Did you mean 'tlsCAFile'"),
        ("mongodb://{}/shop?password=zq", "unknown option 'password'"),
        ("mongodb://ada:zq@{}/shop?w=1", "w must be majority"),
        ("mongodb://ada:zq@{}/shop?retryWrites=false", "retryWrites must be true"),
        ("mongodb://ada:zq@{}/shop?readPreference=secondary", "must be primary"),
        ("mongodb://ada:zq@{}/shop?connectTimeoutMS=0", "must be positive"),
        ("mongodb://ada:zq@{}/shop?tls=true&ssl=false", "conflicting values"),
        ("mongodb://ada:zq@{}/shop?tls=maybe", "tls"),
        ("mongodb://ada:zq@{}/shop?maxPoolSize=many", "(?i)maxPoolSize"),
        ("mongodb://ada:zq@{}/shop?tlsCAFile=/missing/ca.pem", "/missing/ca.pem"),
        ("mongodb://ada:zq@{}/shop?authMechanism=MONGODB-X509", "(?i)password"),
        ("mongodb://ada:zq@{}/shop?authMechanismProperties=TOKEN:zq", "invalid MongoDB URL"),
        ("mongodb://ada:zq@{}/shop?authMechanismProperties=zq", "invalid MongoDB URL"),
        ("mongodb:/ada:zq@{}/shop", "must start with its scheme"),
        ("ada:zq@{}/shop", "must start with its scheme"),
        ("mongo://ada:zq@{}/shop", "Did you mean 'mongodb'"),
    ],
)
def test_an_invalid_url_gets_a_remedy(url, message, address):
    with pytest.raises(ConfigError, match=message) as caught:
        velocity.connect(url.format(address), timeout=0.1)
    assert "zq" not in everything_in(caught.value)


def test_a_url_is_not_a_data_directory(address):
    with pytest.raises(ConfigError, match=r"velocity\.connect") as caught:
        velocity.open(f"mongodb://ada:zq@{address}/shop")
    assert "zq" not in everything_in(caught.value)


@pytest.mark.parametrize(
    "option", [{"token": "secret"}, {"tls": TLSConfig("ca.pem", "a.pem", "a.key")}]
)
def test_the_options_of_other_servers_are_rejected(option, address):
    with pytest.raises(ConfigError, match="Put the settings in the URL"):
        velocity.connect(f"mongodb://{address}/shop", **option)
