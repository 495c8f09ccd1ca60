"""Prints the public API of peerhq as facts: a subject and its properties, separated by tabs."""

import dataclasses
import inspect
from collections.abc import Callable

import peerhq

# Programs get these from an Agent. Their constructors take private types.
PRIVATE_CONSTRUCTORS = {"Lock"}
PROTOCOL_METHODS = {"__enter__", "__exit__", "__aenter__", "__aexit__", "__iter__", "__aiter__"}


def fact(subject: str, *properties: str) -> None:
    print(subject, *properties, sep="\t")


def describe_function(name: str, function: Callable[..., object]) -> None:
    fact(name, "coroutine" if inspect.iscoroutinefunction(function) else "function")
    for position, parameter in enumerate(inspect.signature(function).parameters.values()):
        if parameter.name == "self":
            continue
        if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            fact(name, parameter.kind.description)
            continue
        subject = f"{name}({parameter.name})"
        if parameter.kind != parameter.KEYWORD_ONLY:
            fact(subject, f"at position {position}")
        if parameter.kind != parameter.POSITIONAL_ONLY:
            fact(subject, "by keyword")
        if parameter.default is parameter.empty:
            fact(name, f"requires {parameter.name}")
        else:
            fact(subject, "default " + repr(parameter.default).removesuffix(".0"))  # 15.0 equals 15


def describe_class(name: str, cls: type[object]) -> None:
    if dataclasses.is_dataclass(cls):
        fact(name, "dataclass")
    if cls.__hash__ is not None:
        fact(name, "hashable")
    if name not in PRIVATE_CONSTRUCTORS:
        describe_function(f"{name}.__init__", cls.__init__)
    for base in cls.__mro__[1:]:
        if base.__name__ in peerhq.__all__ or base.__module__ == "builtins":
            fact(name, f"subclass of {base.__name__}")
    # Instance attributes are not visible here; typed.py covers them.
    for attribute, value in inspect.getmembers(cls):
        if attribute in PROTOCOL_METHODS:
            fact(f"{name}.{attribute}")
        elif inspect.isfunction(value) and not attribute.startswith("_"):
            describe_function(f"{name}.{attribute}", value)


for name in peerhq.__all__:
    fact(name)
    value = getattr(peerhq, name)
    if inspect.isclass(value):
        describe_class(name, value)
    elif callable(value):
        describe_function(name, value)
