"""The models of the benchmark, with their inputs. Files are made once, in a folder."""

from pathlib import Path

import numpy as np
from huggingface_hub import hf_hub_download
from onnx import TensorProto, helper, numpy_helper


def table(rows):
    """Returns made-up rows of 30 numbers, and two classes."""
    from sklearn.datasets import make_classification

    x, y = make_classification(n_samples=5000, n_features=30, n_informative=12, random_state=1)
    return x[:rows].astype(np.float32), y[:rows]


def classical(kind):
    from skl2onnx import to_onnx
    from sklearn.ensemble import GradientBoostingClassifier, RandomForestClassifier
    from sklearn.linear_model import LogisticRegression
    from sklearn.pipeline import make_pipeline
    from sklearn.preprocessing import StandardScaler

    model = {
        "forest": RandomForestClassifier(n_estimators=100, max_depth=10, random_state=1),
        "boosting": GradientBoostingClassifier(n_estimators=100, random_state=1),
        "logistic": make_pipeline(StandardScaler(), LogisticRegression()),
    }[kind]
    x, y = table(5000)
    return to_onnx(model.fit(x, y), x[:1], options={"zipmap": False}, target_opset=17)


def resnet(_):
    """Returns ResNet-18 with the weights of timm/resnet18.a1_in1k."""
    from safetensors.numpy import load_file

    weights = load_file(hf_hub_download("timm/resnet18.a1_in1k", "model.safetensors"))
    nodes = []

    def node(op, *inputs, **attributes):
        nodes.append(helper.make_node(op, inputs, [f"v{len(nodes)}"], **attributes))
        return nodes[-1].output[0]

    def conv(x, name, norm, stride):
        pad = weights[name + ".weight"].shape[-1] // 2
        x = node("Conv", x, name + ".weight", strides=[stride] * 2, pads=[pad] * 4)
        parts = ("weight", "bias", "running_mean", "running_var")
        return node("BatchNormalization", x, *(f"{norm}.{part}" for part in parts))

    x = node("Relu", conv("image", "conv1", "bn1", 2))
    x = node("MaxPool", x, kernel_shape=[3, 3], strides=[2, 2], pads=[1] * 4)
    for block in (f"layer{i}.{j}." for i in range(1, 5) for j in range(2)):
        stride = 2 if block + "downsample.0.weight" in weights else 1
        y = node("Relu", conv(x, block + "conv1", block + "bn1", stride))
        y = conv(y, block + "conv2", block + "bn2", 1)
        if stride == 2:
            x = conv(x, block + "downsample.0", block + "downsample.1", 2)
        x = node("Relu", node("Add", x, y))
    x = node("Flatten", node("GlobalAveragePool", x))
    x = node("Gemm", x, "fc.weight", "fc.bias", transB=1)
    graph = helper.make_graph(
        nodes,
        "resnet18",
        [helper.make_tensor_value_info("image", TensorProto.FLOAT, ["n", 3, 224, 224])],
        [helper.make_tensor_value_info(x, TensorProto.FLOAT, ["n", 1000])],
        [numpy_helper.from_array(w, name) for name, w in weights.items() if w.ndim > 0],
    )
    return helper.make_model(graph, opset_imports=[helper.make_opsetid("", 17)], ir_version=8)


def made(folder, name, make):
    path = Path(folder, name + ".onnx")
    if not path.exists():
        path.write_bytes(make(name).SerializeToString())
    return str(path)


def rows(name, count):
    return lambda folder: (made(folder, name, classical), {"X": table(count)[0]})


def minilm(file):
    ids = np.random.default_rng(1).integers(1000, 30000, (1, 128))
    inputs = {"input_ids": ids, "attention_mask": ids * 0 + 1, "token_type_ids": ids * 0}
    return lambda _: (hf_hub_download("Xenova/all-MiniLM-L6-v2", file), inputs)


def image(folder):
    pixels = np.random.default_rng(1).standard_normal((1, 3, 224, 224), np.float32)
    return made(folder, "resnet18", resnet), {"image": pixels}


# Each case has a function from the folder to file and inputs.
CASES = {
    "random forest, 1 row": rows("forest", 1),
    "random forest, 1,000 rows": rows("forest", 1000),
    "gradient boosting, 1 row": rows("boosting", 1),
    "gradient boosting, 1,000 rows": rows("boosting", 1000),
    "logistic regression, 1,000 rows": rows("logistic", 1000),
    "all-MiniLM-L6-v2, 128 tokens": minilm("onnx/model.onnx"),
    "all-MiniLM-L6-v2 in int8, 128 tokens": minilm("onnx/model_quantized.onnx"),
    "ResNet-18, 1 image": image,
}
