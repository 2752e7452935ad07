"""A typed write either reads back equal, or raises and writes nothing. It never warns.

After it, the read, the stored document, an index and `$sum` agree with the model. The oracle
applies each write to a dict of inputs, and builds the class from that.
"""

import dataclasses
import json
import random
import uuid
from decimal import Decimal
from functools import partial
from typing import Annotated, Any, NamedTuple, NewType, TypedDict

import pytest

import velocity
from support.hint_forms import Money, classes_of, random_form

pydantic = pytest.importorskip("pydantic")
msgspec = pytest.importorskip("msgspec")
# pydantic warns of ReadOnly when a class is defined, and of an invalid dataclass that it dumps.
pytestmark = pytest.mark.filterwarnings(
    "error", "ignore:.* using the `ReadOnly` qualifier", "ignore:Pydantic serializer warnings"
)


class Spec(NamedTuple):
    hint: Any
    inputs: list
    normalize: Any = None
    default: Any = None  # a factory


@dataclasses.dataclass
class Home:
    city: str = "oslo"
    floor: int = 1

    def __post_init__(self):
        self.city = self.city.lower()


type Maybe[T] = T | None
type Scores = dict[str, int]
Token = NewType("Token", uuid.UUID)

SPECS = {
    "home": Spec(Maybe[Home], [None, Home("bern", 2)], None, lambda: None),
    "scores": Spec(Scores, [{}, {"a": 1}], None, dict),
    "email": Spec(str, ["a@x.org", "B@X.org", "C@x.org"], str.lower),
    "name": Spec(str, ["Ann", " Bo ", ""], str.strip, lambda: "nobody"),
    "level": Spec(int, [-5, 3, 50], lambda n: min(max(n, 0), 10), lambda: 7),
    "tags": Spec(list[str], [[], ["b", "a", "b"], ["c"]], lambda t: sorted(set(t)), list),
    "token": Spec(Token, [uuid.UUID(int=1), uuid.UUID(int=2)], None, uuid.uuid4),
    "price": Spec(Money, [Decimal("1.5"), Decimal("2.254")], lambda d: round(d, 2)),
    "code": Spec(int | str, [1, "1", "x"], None, lambda: 0),
    "note": Spec(str | None, [None, "n"], None, lambda: None),
    "active": Spec(bool, [True, False], None, lambda: True),
}
ALWAYS = {"count": Spec(int, [0, 1, 4], None, lambda: 2), "total": Spec(int, [0, 9], None, int)}


def derive(instance):
    instance.total = 3 * instance.count
    return instance


def pydantic_model(specs, derives, aliased):
    fields = {}
    for name, spec in specs.items():
        hint = spec.hint
        if spec.normalize:
            hint = Annotated[hint, pydantic.AfterValidator(spec.normalize)]
        fields[name] = hint, pydantic.Field(default_factory=spec.default)
    config = {"alias_generator": str.upper, "populate_by_name": True} if aliased else {}
    validators = {"derive": pydantic.model_validator(mode="after")(derive)} if derives else {}
    model = pydantic.create_model("Model", __config__=config, __validators__=validators, **fields)
    return model, pydantic.create_model("SignUp", __base__=model, password=(str, "secret"))


def post_init(specs, derives):
    def hook(self):
        for name, spec in specs.items():
            if spec.normalize:
                setattr(self, name, spec.normalize(getattr(self, name)))
        if derives:
            derive(self)

    is_needed = derives or any(spec.normalize for spec in specs.values())
    return {"__post_init__": hook} if is_needed else {}


def dataclass_model(specs, derives, aliased):
    fields = [
        (name, spec.hint, dataclasses.field(default_factory=spec.default or dataclasses.MISSING))
        for name, spec in specs.items()
    ]
    namespace = post_init(specs, derives)
    model = dataclasses.make_dataclass("Model", fields, namespace=namespace, kw_only=True)
    extra = [("password", str, "secret")]
    return model, dataclasses.make_dataclass("SignUp", extra, bases=(model,), kw_only=True)


def struct_model(specs, derives, aliased):
    fields = [
        (name, spec.hint, msgspec.field(default_factory=spec.default or msgspec.NODEFAULT))
        for name, spec in specs.items()
    ]
    options = {"kw_only": True, "rename": "upper" if aliased else None}
    model = msgspec.defstruct("Model", fields, namespace=post_init(specs, derives), **options)
    extra = [("password", str, "secret")]
    return model, msgspec.defstruct("SignUp", extra, bases=(model,), kw_only=True)


LIBRARIES = {"pydantic": pydantic_model, "dataclass": dataclass_model, "msgspec": struct_model}


def as_json(value):
    return vars(value) if isinstance(value, Home) else str(value)


def without_nulls(fields):
    """A missing field and None are the same to reads and queries."""
    return {name: each for name, each in fields.items() if each is not None}


def contents(typed):
    return {each.id: (each.version, each.to_dict()) for each in typed.untyped.scan()}


class Scene:
    def __init__(self, db, library, rng, folder):
        self.db, self.rng, self.folder = db, rng, folder
        self.specs = dict(rng.sample(sorted(SPECS.items()), rng.randint(1, 4))) | ALWAYS
        if rng.random() < 0.3:
            self.specs = {name: spec._replace(normalize=None) for name, spec in self.specs.items()}
        self.model, self.subclass = LIBRARIES[library](
            self.specs, rng.random() < 0.5, rng.random() < 0.5
        )
        self.typed = db.create_collection("typed", type=self.model)
        self.mirror = db.create_collection("mirror", type=self.model)
        for name in self.specs:
            self.typed.create_index(name)
        self.expected = {}

    def inputs(self):
        """Values for the required fields, and for some of the others."""
        names = [n for n, spec in self.specs.items() if not spec.default or self.rng.random() < 0.5]
        return {name: self.rng.choice(self.specs[name].inputs) for name in names}

    def values(self, instance):
        return {name: getattr(instance, name) for name in self.specs}

    def expect(self, id, inputs):
        if "token" in self.specs and "token" not in inputs:  # it is random, but must be stable
            inputs = {**inputs, "token": self.typed[id].token}
        self.expected[id] = self.model(**inputs)

    def value(self, inputs):
        """Return something to write, and the inputs that it stands for."""
        way = self.rng.choice(["instance", "modified", "dict"])
        if way == "dict":
            return inputs, inputs
        instance = self.model(**inputs)
        for name, each in self.inputs().items() if way == "modified" else ():
            setattr(instance, name, each)
        return instance, self.values(instance)

    def put(self, id):
        value, inputs = self.value(self.inputs())
        typed = self.typed
        self.rng.choice(
            [
                lambda: typed.put(id, value),
                lambda: typed.put_many([(id, value)]),
                lambda: (typed.delete(id), typed.insert(id, value)),
                lambda: (typed.delete(id), typed.compare_and_swap(id, value=value)),
                lambda: self.db.run_transaction(lambda tx: typed.in_transaction(tx).put(id, value)),
            ]
        )()
        self.expect(id, inputs)

    def put_undeclared(self, id):
        inputs, typed = self.inputs(), self.typed
        value = self.rng.choice([self.subclass(**inputs), inputs | {"password": "secret"}])
        jobs = self.db.queue("refused", type=self.model)
        writes = [
            lambda: typed.put(id, value),
            lambda: typed.add(value),
            lambda: typed.put_many([("new", self.model(**inputs)), (id, value)]),
            lambda: self.db.run_transaction(lambda tx: typed.in_transaction(tx).put(id, value)),
            lambda: jobs.put(value),
        ]
        before = contents(typed)
        with pytest.raises(velocity.SchemaError, match="(?i)password"):
            self.rng.choice(writes)()
        assert contents(typed) == before and not jobs.list()

    def create(self, id):
        inputs, path = self.inputs(), self.folder / "rows.jsonl"
        self.typed.delete(id)
        if self.rng.random() < 0.5:
            self.typed.update(id, {"$set": inputs or {"count": 2}}, upsert=True)
        else:
            path.write_text(json.dumps({"_id": id, **inputs}, default=as_json))
            self.typed.import_file(path, id_field="_id")
        self.expect(id, inputs)

    def change(self, inputs):
        """Return an update, and apply it to the inputs."""
        name, spec = self.rng.choice(sorted(self.specs.items()))
        way = self.rng.choice(["merge", "$set", "$inc", "$unset", "$push", "stage", "path"])
        if way == "$inc":
            name = self.rng.choice([each for each in ("count", "level") if each in self.specs])
            inputs[name] += 6
            return {"$inc": {name: 6}}
        if way == "$unset" and spec.default:
            del inputs[name]
            return {"$unset": {name: ""}}
        if way == "$push" and "tags" in self.specs:
            inputs["tags"] = [*inputs["tags"], "a"]
            return {"$push": {"tags": "a"}}
        if way == "path" and "scores" in self.specs:
            inputs["scores"] = inputs["scores"] | {"b": 2}
            return {"$set": {"scores.b": 2}}
        if way == "path" and inputs.get("home"):
            inputs["home"] = Home("ROM", inputs["home"].floor)
            return {"$set": {"home.city": "ROM"}}
        if way == "stage":
            inputs["count"] += 1
            return [{"$set": {"count": {"$add": ["$count", 1]}}}]
        value = inputs[name] = self.rng.choice(spec.inputs)
        return {name: value} if way == "merge" else {"$set": {name: value}}

    def update(self, id):
        typed, inputs = self.typed, self.values(self.expected[id])
        update, version = self.change(inputs), typed.untyped.update(id, {"foreign": 1})
        ways = [
            lambda: typed.update(id, update),
            lambda: typed.update_where({"_id": id}, update),
            lambda: typed.update_where({"_id": id}, update, batch_size=1),
            lambda: typed.find_one_and_update({"_id": id}, update),
            lambda: typed.find_one_and_update({"_id": id}, update, return_new=False),
            lambda: self.db.run_transaction(lambda tx: typed.in_transaction(tx).update(id, update)),
        ]
        if isinstance(update, dict) and update.keys() <= self.specs.keys():
            ways.append(lambda: typed.compare_and_swap(id, value=update, expected_version=version))
        self.rng.choice(ways)()
        assert typed.untyped[id]["foreign"] == 1
        self.expect(id, inputs)

    def enqueue(self, _):
        value, inputs = self.value(self.inputs())
        jobs = self.db.queue("jobs", type=self.model)
        id = jobs.put(value)
        body = jobs.get(id).body
        assert body == jobs.get(id).body
        assert body == self.model(**{name: getattr(body, name) for name in self.specs} | inputs)
        self.mirror.put("m", body)
        stored = without_nulls(self.db.queue("jobs").get(id).body)
        assert stored == self.stored(self.mirror, "m")

    def stored(self, typed, id):
        return without_nulls(typed.untyped[id].to_dict())

    def check(self, id):
        typed, expected = self.typed, self.expected[id]
        assert typed[id] == expected
        self.mirror.put("m", expected)
        foreign = {"foreign": 1}
        assert self.stored(typed, id) | foreign == self.stored(self.mirror, "m") | foreign
        for name in self.specs.keys() - {"tags", "scores", "home"}:
            value = getattr(expected, name)
            ids = {key for key, each in self.expected.items() if getattr(each, name) == value}
            assert set(typed.find({name: value}).ids) == ids
        [row] = typed.aggregate([{"$group": {"_id": None, "sum": {"$sum": "$total"}}}])
        assert row["sum"] == sum(each.total for each in self.expected.values())


def run(library, seed, folder):
    rng = random.Random(seed)
    with velocity.open() as db:
        scene = Scene(db, library, rng, folder)
        for _ in range(30):
            id = rng.choice("abc")
            writes = [scene.put, scene.create]
            if id in scene.expected:
                writes += [scene.enqueue, scene.put_undeclared, *[scene.update] * 4]
            rng.choice(writes)(id)
            scene.check(id)


@pytest.mark.parametrize("library", LIBRARIES)
@pytest.mark.parametrize("seed", range(4))
def test_reads_documents_indexes_and_sums_agree(library, seed, tmp_path):
    run(library, seed, tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("library", LIBRARIES)
def test_many_models(library, tmp_path):
    for seed in range(4, 150):
        run(library, seed, tmp_path)


# msgspec drops extra items, and takes the variables of a class that is not generic for Any.
UNSUPPORTED = {"msgspec": ["extra_items", "variable_default", "variable_constraints"]}


def model_with(library, hint):
    """Return a class with the field `x`, or None if the library does not support its hint."""
    if library == "dataclass":
        return dataclasses.make_dataclass("Model", [("x", hint)])
    if library == "TypedDict":
        return TypedDict("Model", {"x": hint})
    try:
        if library == "pydantic":
            model = pydantic.create_model("Model", x=(hint, ...))
            return model if model.__pydantic_complete__ else None
        model = msgspec.defstruct("Model", [("x", hint)])
        msgspec.msgpack.Decoder(model)
    except TypeError, NameError, RuntimeError:
        return None
    return model


def run_hint(library, seed):
    rng = random.Random(seed)
    hint, valid, invalid = random_form(rng, UNSUPPORTED.get(library, ()))
    if (model := model_with(library, hint)) is None:
        return
    is_ours = library in ("dataclass", "TypedDict")  # otherwise the library decides what is valid
    with velocity.open() as db:
        typed = db.create_collection("typed", type=model)
        for value, is_valid in [(each, True) for each in valid] + [(e, False) for e in invalid]:
            try:
                instance = model(x=value)
            except pydantic.ValidationError:
                continue
            value = instance["x"] if library == "TypedDict" else instance.x
            writes = [
                partial(typed.put, "a", instance),
                partial(typed.put_many, [("a", instance)]),
                partial(typed.update, "a", {"x": value}, upsert=True),
                partial(typed.update_where, {"_id": "a"}, {"$set": {"x": value}}, upsert=True),
            ]
            before, write = contents(typed), rng.choice(writes)
            try:
                write()
            except velocity.SchemaError:
                assert contents(typed) == before and not (is_ours and is_valid), (hint, write)
            else:
                # pydantic does not validate a dataclass instance, but converts it when it is read.
                is_converted = library == "pydantic" and not is_valid
                assert typed["a"] == instance or is_converted, (hint, write)
                if is_ours:
                    assert is_valid and classes_of(typed["a"]) == classes_of(instance), hint


@pytest.mark.parametrize("library", [*LIBRARIES, "TypedDict"])
@pytest.mark.parametrize("seeds", [range(25), pytest.param(range(25, 300), marks=pytest.mark.slow)])
def test_values_of_any_hint_read_back_equal_or_are_rejected(library, seeds):
    for seed in seeds:
        run_hint(library, seed)
