"""String operators. The engines format floats, decimals and times differently."""

from typing import Any

from velocity.py.mongodb.expressions.code import Code, has_type, op
from velocity.py.mongodb.expressions.terms import (
    INTEGER,
    INTEGERS,
    STRING,
    Term,
    UntranslatableError,
    list_shape,
)
from velocity.py.mongodb.expressions.translator import Operator, Translator


def _texts(translator: Translator, argument: Any) -> list[Code]:
    return [translator.typed(each, STRING.types).code for each in translator.terms(argument)]


def _coerced(translator: Translator, term: Term) -> Code:
    return translator.typed(term, INTEGERS | STRING.types, is_coerced=True).code


def _nonempty(translator: Translator, spec: Any) -> Code:
    if not (text := translator.option(spec, str)):
        raise UntranslatableError("a search for an empty string")
    return {"$literal": text}


def _concat(translator: Translator, name: str, argument: Any) -> Term:
    return Term(translator.let(lambda *all: op(name, *all), *_texts(translator, argument)), STRING)


def _convert(translator: Translator, name: str, argument: Any) -> Term:
    [term] = translator.terms(argument)
    return Term(op(name, _coerced(translator, term)), STRING)


def _length(translator: Translator, name: str, argument: Any) -> Term:
    [text] = _texts(translator, argument)
    translator.expect(has_type(text, "string"))
    return Term(op(name, text), INTEGER)


def _substring(translator: Translator, name: str, argument: Any) -> Term:
    text = _coerced(translator, translator.term(argument[0]))
    bounds = [translator.option(each, int) for each in argument[1:]]
    if not all(0 <= each < 2**30 for each in bounds):
        raise UntranslatableError(f"${name} with these bounds")
    if name != "substrCP":  # it must not split a character
        whole = op("toLower", text)
        translator.expect(op("eq", op("strLenCP", whole), op("strLenBytes", whole)))
    return Term(op(name, text, *bounds), STRING)


def _split(translator: Translator, name: str, argument: Any) -> Term:
    [text] = _texts(translator, argument[:1])
    return Term(op(name, text, _nonempty(translator, argument[1])), list_shape(STRING))


def _named(translator: Translator, name: str, argument: Any) -> Term:
    parts = dict(zip(argument, _texts(translator, list(argument.values()))))
    for each in parts.keys() & {"find", "chars"}:
        parts[each] = _nonempty(translator, argument[each])
    return Term({f"${name}": parts}, STRING)


OPERATORS: dict[str, Operator] = {
    **dict.fromkeys(("$toLower", "$toUpper", "$toString"), _convert),
    **dict.fromkeys(("$strLenCP", "$strLenBytes"), _length),
    **dict.fromkeys(("$substrCP", "$substrBytes", "$substr"), _substring),
    **dict.fromkeys(("$trim", "$ltrim", "$rtrim", "$replaceOne", "$replaceAll"), _named),
    "$concat": _concat,
    "$split": _split,
}
