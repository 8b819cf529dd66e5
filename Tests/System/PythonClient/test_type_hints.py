"""Libraries such as pydantic, FastAPI and Sphinx evaluate annotations at run time."""

import inspect
import typing
import unittest

import kvstore


def annotated(name, value):
    """The value and its public methods and properties, with their names."""
    yield name, value
    for member_name, member in inspect.getmembers(value) if inspect.isclass(value) else ():
        function = member.fget if isinstance(member, property) else member
        is_public = not member_name.startswith("_") or member_name.endswith("__")
        if is_public and (inspect.isfunction(function) or inspect.ismethod(function)):
            yield f"{name}.{member_name}", function


class TypeHintTests(unittest.TestCase):
    def test_the_hints_of_every_public_name_resolve(self):
        for public in kvstore.__all__:
            for name, value in annotated(public, getattr(kvstore, public)):
                with self.subTest(name):
                    typing.get_type_hints(value)
