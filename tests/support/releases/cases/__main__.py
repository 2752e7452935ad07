"""`python -m cases MODULE URL MANIFEST` runs an application, and prints its result as JSON."""

import json
import sys
from importlib import import_module

name, url, manifest = sys.argv[1:]
application = import_module(f"cases.{name}")
print(json.dumps(application.resume(url, json.loads(manifest))))
