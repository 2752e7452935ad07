"""The project's manage.py. Its first argument is the settings, as JSON."""

import json
import sys

from django.core.management import execute_from_command_line

from support.django_site import set_up

set_up(**json.loads(sys.argv.pop(1)))
execute_from_command_line()
