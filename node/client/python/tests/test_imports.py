"""The package's files import each other in no circle, not even for types."""

import ast
from graphlib import TopologicalSorter
from pathlib import Path


def find_imports(file: Path) -> set[str]:
    nodes = ast.walk(ast.parse(file.read_text()))
    relative = (node for node in nodes if isinstance(node, ast.ImportFrom) and node.level)
    return {node.module or alias.name for node in relative for alias in node.names}


def test_imports_go_one_way() -> None:
    files = (Path(__file__).parents[1] / "src/concordat").glob("*.py")
    graph = {file.stem: find_imports(file) for file in files}
    assert {"_call", "_certificates"} <= graph["_session"]
    assert set(TopologicalSorter(graph).static_order()) == graph.keys()
