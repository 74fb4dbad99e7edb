"""Generates the manual's reference of the Python API from the package's source, and checks that the page is current."""

import ast
import inspect
import os
from pathlib import Path

import muster
import pytest

pytestmark = pytest.mark.quick

PAGE = Path(__file__).parents[2] / "docs/reference/python.md"
REGENERATE = "MUSTER_BLESS=1 PYTHONPATH=python pytest python/tests/test_reference.py"
INTRODUCTION = f"""# Python API

<!-- Generated from the package's docstrings by `{REGENERATE}`. -->

This page lists all that `import muster` offers. [Python](../run/python.md) and [functions](../run/functions.md) have
examples. Each keyword is the flag of the same name of [`muster run`](commands.md#muster-run).
"""


def docstring(node):
    text = ast.get_docstring(node)
    assert text, f"the manual lists the whole API; give {node.name} a docstring"
    return text


def signature(function, name):
    arguments = ast.unparse(function.args).removeprefix("self").removeprefix(", ")
    result = ast.unparse(function.returns)
    if any(ast.unparse(decorator) == "property" for decorator in function.decorator_list):
        return f"{name}: {result}"
    return f"{name}({arguments})" + ("" if function.name == "__init__" else f" -> {result}")


def block(code):
    return f"```python\n{code}\n```\n"


def fields(definition):
    """Returns a table of the annotated attributes, each with the text below it."""
    rows = []
    for node, following in zip(definition.body, [*definition.body[1:], None]):
        if isinstance(node, ast.AnnAssign):
            kind = ast.unparse(node.annotation).replace("|", "\\|")
            text = following.value.value if isinstance(following, ast.Expr) else ""
            rows.append(f"| `{node.target.id}` | `{kind}` | {' '.join(text.split())} |\n")
    return ["| Name | Type | Note |\n|---|---|---|\n" + "".join(rows)] if rows else []


def class_parts(definition):
    parts = [docstring(definition) + "\n"]
    bases = [ast.unparse(base) for base in definition.bases if ast.unparse(base) != "TypedDict"]
    if bases:
        parts.append(f"It extends {' and '.join(f'`{base}`' for base in bases)}.\n")
    methods = [node for node in definition.body if isinstance(node, ast.FunctionDef)]
    parts += [block(signature(method, definition.name)) for method in methods if method.name == "__init__"]
    parts += fields(definition)
    for method in methods:
        if not method.name.startswith("_"):
            title = f"### {definition.name}.{method.name}\n"
            parts += [title, block(signature(method, method.name)), docstring(method) + "\n"]
    return parts


def page():
    parts = [INTRODUCTION]
    for name in sorted(muster.__all__, key=lambda name: (name.endswith("Error"), name[0].isupper(), name)):
        [definition] = ast.parse(inspect.getsource(getattr(muster, name))).body
        parts.append(f"## {name}\n")
        if isinstance(definition, ast.ClassDef):
            parts += class_parts(definition)
        else:
            parts += [block(signature(definition, name)), docstring(definition) + "\n"]
    return "\n".join(parts)


def test_the_reference_is_current():
    if os.environ.get("MUSTER_BLESS"):
        PAGE.write_text(page())
    assert PAGE.read_text() == page(), f"regenerate the page with `{REGENERATE}`"
