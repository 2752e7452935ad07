"""The core checks its assumptions about the interpreter at import, and falls back if they fail."""

from velocity._core import codec


def test_dict_layout_holds_on_supported_versions():
    assert codec.dict_layout_holds()


def test_dict_with_deleted_keys_is_encoded_completely():
    fields = {f"f{n}": n for n in range(30)}
    for n in range(0, 30, 3):
        del fields[f"f{n}"]
    names = codec.Codec()
    assert names.decode(names.encode(fields)) == fields
