"""The export of a typed collection imports back, in every format and for generated models."""

import dataclasses
import enum
import random
import warnings
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from pathlib import PurePosixPath
from typing import Any, Literal, NamedTuple
from uuid import UUID

import pytest

import velocity
from support.seeds import SEED
from velocity.py.tools.formats.readers import FORMATS

for library in ("bson", "msgpack", "openpyxl", "pyarrow", "ruamel.yaml"):
    pytest.importorskip(library)
msgspec, pydantic = pytest.importorskip("msgspec"), pytest.importorskip("pydantic")

MODELS = 12  # for each library and kind of collection
REQUIRED = object()


class Code(enum.Enum):
    PADDED = "007"
    PLAIN = "7"
    EMPTY = ""


class Level(enum.IntEnum):
    LOW = 0
    HIGH = 1


class Kind(NamedTuple):
    hint: Any
    values: list


class Field(NamedTuple):
    name: str
    kind: Kind
    default: Any


TEXTS = ["", "", " ", "007", "1.10", "true", "null", "=1", "'=1", "2024-02-29", 'a,"b"\n', "Åse"]
OSLO = timezone(timedelta(hours=1))
SCALARS = [
    *[Kind(str, TEXTS)] * 3,
    Kind(int, [0, -5, 1000, 2**53 + 1, 2**63 - 1]),
    Kind(float, [0.0, 1.25, 1.0, 1e22, 0.1 + 0.2, float("inf")]),
    Kind(bool, [True, False]),
    Kind(bytes, [b"", b"\xff\0", b"12"]),
    Kind(Decimal, [*map(Decimal, ["0", "19.90", "1.250", "-1E+3", "0.1234567890123456789"])]),
    Kind(UUID, [UUID(int=0), UUID(int=2**127 + 12345)]),
    Kind(date, [date(2024, 2, 29), date(1815, 12, 10)]),
    Kind(time, [time(), time(12, 30, 1, 5)]),
    Kind(datetime, [datetime(2024, 2, 29, tzinfo=OSLO), datetime(1969, 1, 1, 1, 1, 1, 1000, OSLO)]),
    Kind(Code, list(Code)),
    Kind(Level, list(Level)),
    Kind(Literal["1", "2.0", "false"], ["1", "2.0", "false"]),
]
OF_PYDANTIC = [
    Kind(datetime, [datetime(2024, 2, 29), datetime(2024, 2, 29, 1, 2, 3, 4)]),
    Kind(timedelta, [timedelta(), timedelta(days=400, microseconds=1), timedelta(seconds=-1.25)]),
    Kind(PurePosixPath, [PurePosixPath("12"), PurePosixPath("1.5")]),
]
IDS = [
    Kind(str, ["a", "007", "7", "1.0", "=1"]),
    Kind(str, ["1", "2", "3"]),
    Kind(int, [-1, 0, 2**60 + 1]),
    Kind(UUID, [UUID(int=n) for n in range(3)]),
]


def factory(field):
    return lambda: field.default


def pydantic_model(rng, fields):
    def described(field):
        alias = {"alias": field.name.upper()} if rng.random() < 0.3 else {}
        default = {} if field.default is REQUIRED else {"default_factory": factory(field)}
        return field.kind.hint, pydantic.Field(**alias, **default)

    class Base(pydantic.BaseModel):
        model_config = pydantic.ConfigDict(
            populate_by_name=True,
            serialize_by_alias=rng.random() < 0.5,
            extra=rng.choice(["ignore", "forbid"]),
        )
        if rng.random() < 0.5:

            @pydantic.computed_field
            def is_set(self) -> bool:
                return bool(getattr(self, fields[0].name))

    return pydantic.create_model("M", __base__=Base, **{f.name: described(f) for f in fields})


def declared(fields, make):
    def default(field):
        return [] if field.default is REQUIRED else [make(default_factory=factory(field))]

    return [(field.name, field.kind.hint, *default(field)) for field in fields]


def dataclass_model(rng, fields):
    return dataclasses.make_dataclass("M", declared(fields, dataclasses.field), kw_only=True)


def struct_model(rng, fields):
    options = {"rename": rng.choice([None, "upper"]), "forbid_unknown_fields": rng.random() < 0.5}
    return msgspec.defstruct("M", declared(fields, msgspec.field), kw_only=True, **options)


def random_kind(rng, make, depth):
    shape = rng.choice(["list", "dict", "model", *["scalar"] * 5]) if depth else "scalar"
    if shape == "scalar":
        kind = rng.choice(SCALARS + OF_PYDANTIC * (make is pydantic_model))
    elif shape == "model":
        fields = random_fields(rng, make, depth - 1)
        model = make(rng, fields)
        kind = Kind(model, [model(**random_values(rng, fields)) for _ in range(3)])
    else:
        hint, values = random_kind(rng, make, depth - 1)
        lists = [rng.choices(values, k=size) for size in (0, 1, 2)]
        if shape == "list":
            kind = Kind(list[hint], lists)
        elif None in values:  # a struct of Parquet cannot tell these from absent keys, and warns
            kind = Kind(dict[str, hint], [{"a": each} for each in values])
        else:
            kind = Kind(dict[str, hint], [dict(zip("ab", each)) for each in lists])
    if rng.random() < 0.3:
        return Kind(kind.hint | None, kind.values + [None] * len(kind.values))
    return kind


def random_fields(rng, make, depth):
    kinds = [random_kind(rng, make, depth) for _ in range(rng.randint(1, 5))]
    return [
        Field(f"f{number}", kind, rng.choice([REQUIRED, rng.choice(kind.values)]))
        for number, kind in enumerate(kinds)
    ]


def random_values(rng, fields):
    given = [field for field in fields if field.default is REQUIRED or rng.random() < 0.7]
    return {field.name: rng.choice(field.kind.values) for field in given}


def contents(typed):
    """Return the instances and the stored documents. An id column may have become a field."""
    stored = [{**each.fields, "key": each.id} for each in typed.untyped.scan()]
    return list(typed.items()), stored


def round_trip_failures(seed, make, folder):
    """Yield the formats in which a random collection does not import back, with the reasons."""
    rng = random.Random(seed)
    fields, ids = random_fields(rng, make, 2), rng.choice(IDS)
    has_id = ids.hint is not str or rng.random() < 0.5
    model = make(rng, fields + [Field("key", ids, REQUIRED)] * has_id)
    options = {"type": model, "id_field": "key" if has_id else None}
    with velocity.open() as db:
        source = db.create_collection("source", **options)
        for id in ids.values:
            source.put(id, model(**random_values(rng, fields), **({"key": id} if has_id else {})))
        for format in FORMATS:
            path, copy = folder / f"{seed}.{format}", db.create_collection(format, **options)
            is_plain = format not in ("json", "msgpack") or rng.random() < 0.5
            id_option = {"id_field": rng.choice(["_id", "key"])} if is_plain else {}
            with warnings.catch_warnings():
                warnings.simplefilter("ignore")  # they describe an import without the model
                source.export_file(path, **id_option)
            try:
                copy.import_file(path, **id_option)
            except velocity.SchemaError as error:
                yield f"{seed} {format}: {error}"
                continue
            if contents(copy) != contents(source):
                yield f"{seed} {format}: {contents(source)} became {contents(copy)}"


@pytest.mark.slow
@pytest.mark.filterwarnings("error::velocity.UsageWarning")
@pytest.mark.parametrize("make", [pydantic_model, dataclass_model, struct_model])
def test_every_export_imports_back(make, tmp_path):
    seeds = range(SEED * MODELS, (SEED + 1) * MODELS)
    failures = [each for seed in seeds for each in round_trip_failures(seed, make, tmp_path)]
    assert not failures, "\n".join(failures)
