"""uWSGI as `python -m` runs it: pyuwsgi is its build as an extension module."""

import pyuwsgi

pyuwsgi.run()
