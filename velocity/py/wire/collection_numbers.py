"""How clients, servers and nodes recognize a collection with native types: by its number."""

NATIVE_BIT = 1 << 30


def is_native_number(number: object) -> bool:
    return type(number) is int and bool(number & NATIVE_BIT)
