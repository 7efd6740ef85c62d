"""Writes a case as two files: NAME.onnx, and NAME.json with its inputs and expected outputs."""

import base64
import json
import pathlib

import numpy as np
import onnxruntime
from onnx import helper


def encode(array):
    if array.dtype == np.float16:  # the executor takes and gives it as float32
        array = array.astype(np.float32)
    if array.dtype.kind in "OUS":
        texts = [v.decode() if isinstance(v, bytes) else str(v) for v in array.flat]
        return {"type": 8, "shape": array.shape, "texts": texts}
    return {
        "type": helper.np_dtype_to_tensor_dtype(array.dtype),
        "shape": array.shape,
        "data": base64.b64encode(np.ascontiguousarray(array).tobytes()).decode(),
    }


def write(folder, name, model, inputs, outputs, **more):
    folder = pathlib.Path(folder)
    folder.mkdir(parents=True, exist_ok=True)
    (folder / f"{name}.onnx").write_bytes(model.SerializeToString())
    case = {
        "inputs": {name: encode(array) for name, array in inputs.items()},
        "outputs": {name: encode(array) for name, array in outputs.items()},
    }
    if any(array.dtype == np.float16 for array in [*inputs.values(), *outputs.values()]):
        more |= {"rtol": 1e-2, "atol": 2e-3}  # the expected outputs are rounded at each step
    (folder / f"{name}.json").write_text(json.dumps(case | more))


def ask_oracle(folder, name, model, inputs):
    """Writes a case whose outputs are onnxruntime's. A list of maps becomes rows and labels."""
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads, options.log_severity_level = 1, 3
    session = onnxruntime.InferenceSession(model.SerializeToString(), options)
    outputs, labels = {}, {}
    for port, value in zip(session.get_outputs(), session.run(None, inputs)):
        if isinstance(value, list):
            keys = next(n for n in model.graph.node if n.op_type == "ZipMap").attribute[0]
            keys = list(keys.ints) or [key.decode() for key in keys.strings]
            labels[port.name] = encode(np.array(keys))
            value = np.array([[row[key] for key in keys] for row in value], np.float32)
        outputs[port.name] = value
    write(folder, name, model, inputs, outputs, labels=labels, rtol=1e-4, atol=2e-5)
