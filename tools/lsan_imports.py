"""The sitecustomize module of `make asan`: it ignores leaks while other packages' extensions load.

Many of them leak Python objects then. Their stacks end in the interpreter, so a suppression
could not tell them from ours.
"""

import gc
import sys
from collections.abc import Callable
from importlib.machinery import ExtensionFileLoader, SourceFileLoader


def unwatched(
    method: Callable[..., object], within: str = "site-packages"
) -> Callable[..., object]:
    def load(loader: ExtensionFileLoader, argument: object) -> object:
        if within not in loader.path:
            return method(loader, argument)
        import ctypes

        process = ctypes.CDLL(None)
        if not hasattr(process, "__lsan_disable"):  # a child with its own LD_PRELOAD
            return method(loader, argument)
        gc.collect()  # empties the free lists, whose objects were allocated while leaks counted
        process.__lsan_disable()
        try:
            return method(loader, argument)
        finally:
            process.__lsan_enable()

    return load


ExtensionFileLoader.create_module = unwatched(ExtensionFileLoader.create_module)
ExtensionFileLoader.exec_module = unwatched(ExtensionFileLoader.exec_module)
# The extension of bson never releases two datetimes of this module.
SourceFileLoader.exec_module = unwatched(SourceFileLoader.exec_module, "bson/datetime_ms.py")

# CPython abandons its locks in a forked child, which a delegate is, and their stacks are also like
# ours. A process has only one leak check, so a delegate has it now. Other owners run the same code.
if any("velocity.py.shared.delegate_main" in each for each in sys.orig_argv):
    import ctypes

    getattr(ctypes.CDLL(None), "__lsan_do_leak_check", int)()
