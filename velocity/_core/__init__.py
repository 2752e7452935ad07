"""The core: C code behind thin Cython classes. It does not depend on velocity.py."""
