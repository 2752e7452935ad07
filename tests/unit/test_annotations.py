"""Annotations are evaluated only on demand, as by `inspect.signature` and by frameworks."""

import annotationlib
import importlib
import pkgutil
import subprocess
import sys
from types import FunctionType

import velocity


def definitions(owner, module):
    for name, found in vars(owner).items():
        if type(found) in (property, classmethod, staticmethod):
            found = found.fget if type(found) is property else found.__func__
        if issubclass(type(found), (FunctionType, type)) and found.__module__ == module:
            yield found
            if isinstance(found, type) and found.__name__ == name and found is not owner:
                yield from definitions(found, module)


def report():
    for module in pkgutil.walk_packages(velocity.__path__, "velocity."):
        if module.name.endswith("__main__"):
            continue
        try:
            imported = importlib.import_module(module.name)
        except ImportError:  # an extra is missing
            continue
        for each in definitions(imported, module.name):
            try:
                annotationlib.get_annotations(each)
            except Exception as error:
                print(f"{module.name}.{each.__qualname__}: {error}")
            else:
                print("ok")


def test_every_annotation_can_be_read():
    # In a new process, because it imports every framework.
    output = subprocess.check_output([sys.executable, __file__], text=True, timeout=120)
    assert set(output.splitlines()) == {"ok"}


if __name__ == "__main__":
    report()
