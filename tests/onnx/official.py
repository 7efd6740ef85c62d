"""Writes the operator cases of the package onnx into a folder: official.py FOLDER"""

import sys
import warnings

import numpy as np
import onnx
from onnx.backend.test.case import node

import folder


def tensors(ports, values):
    """Returns arrays by name, or None if a value is a sequence, a map or absent."""
    arrays = {}
    for port, value in zip(ports, values):
        if isinstance(value, onnx.TensorProto):
            value = onnx.numpy_helper.to_array(value)
        if not port.type.HasField("tensor_type"):
            return None
        arrays[port.name] = np.asarray(value)
    return arrays


warnings.simplefilter("ignore")
np.random.seed(0)
for case in node.collect_testcases(None):
    graph = case.model.graph
    inputs, outputs = case.data_sets[0]
    folder.write(
        sys.argv[1],
        case.name.removeprefix("test_"),
        case.model,
        tensors(graph.input, inputs) or {},
        tensors(graph.output, outputs) or {},
        rtol=case.rtol,
        atol=case.atol,
    )
