"""Writes models of one node, for what neither the official cases nor the exporters have: old
opsets, rare attributes, and random shapes. onnxruntime gives the answers: single.py FOLDER"""

import collections
import sys

import numpy as np
import onnx
from onnx import helper, numpy_helper

import folder

rng = np.random.default_rng(0)
numbers = collections.Counter()


def case(op, *inputs, opset=21, outputs=1, **attrs):
    """Inputs that are lists are constants of the model, and None leaves one out."""
    names = ["" if value is None else f"x{i}" for i, value in enumerate(inputs)]
    given = {name: x for name, x in zip(names, inputs) if isinstance(x, np.ndarray)}
    constants = {name: x for name, x in zip(names, inputs) if isinstance(x, list)}
    results = [f"y{i}" for i in range(outputs)]
    domain, _, op = op.rpartition(".")
    graph = helper.make_graph(
        [helper.make_node(op, names, results, domain=domain and "ai.onnx.ml", **attrs)],
        op,
        [
            helper.make_tensor_value_info(name, helper.np_dtype_to_tensor_dtype(x.dtype), x.shape)
            for name, x in given.items()
        ],
        [onnx.ValueInfoProto(name=name) for name in results],
        [numpy_helper.from_array(np.array(x, np.int64), name) for name, x in constants.items()],
    )
    opsets = [helper.make_opsetid("", opset), helper.make_opsetid("ai.onnx.ml", 3)]
    model = helper.make_model(graph, opset_imports=opsets, ir_version=10)
    numbers[op] += 1
    folder.ask_oracle(sys.argv[1], f"{op}_{numbers[op]}", model, given)


def floats(*shape):
    return rng.normal(size=shape).astype(np.float32)


def some(options, count):
    return rng.choice(options, count).tolist()


def old_opsets():
    x = floats(3, 1, 4, 5)
    case("Clip", x, opset=7, min=-0.5, max=0.25)
    case("Squeeze", x, opset=11, axes=[-3])
    case("Unsqueeze", x, opset=11, axes=[4, 0])
    case("Slice", x, opset=9, starts=[1, -3], ends=[100, -1], axes=[0, 3])
    case("Split", x, opset=11, outputs=2, axis=3, split=[2, 3])
    case("Split", x, opset=11, outputs=2, axis=2)
    case("TopK", x, opset=9, outputs=2, k=2)
    case("Pad", x, opset=10, pads=[0, 1, 2, -1, 1, 0, 0, 2], value=1.5)
    case("ReduceSum", x, opset=11, axes=[2, 0], keepdims=0)
    case("ReduceMean", x, opset=13, axes=[-1])
    case("ReduceMean", np.full(4, 2**30, np.int32), opset=13)
    case("ReduceL2", np.full(4, 2**20, np.int32), opset=13)
    case("Resize", floats(1, 2, 7, 10), np.array([1, 1, 0.6, 1.7], np.float32), opset=10)
    case("Cast", x * 100, to=onnx.TensorProto.STRING)
    case("Cast", np.array(["12", "-7"], object), to=onnx.TensorProto.INT64)
    case("Cast", np.array(["1e-3", "-INF", "NaN"], object), to=onnx.TensorProto.FLOAT)


def random_shapes():
    rank = int(rng.integers(1, 5))
    shape = some([1, 2, 3, 9, 17], rank)
    kind = rng.choice([np.float32, np.float32, np.float64, np.int32, np.int64])
    axis, axes = int(rng.integers(-rank, rank)), rng.permutation(rank).tolist()
    part, size = axes[: rng.integers(1, rank + 1)], shape[axis]

    def tensor(shape=shape):
        return np.asarray(rng.normal(size=shape) * 20).astype(kind)

    def narrow():
        return tensor([rng.choice([1, d]) for d in shape][rng.integers(rank + 1) :])

    case(rng.choice(["Add", "Sub", "Mul", "Less", "Equal"]), narrow(), narrow())
    case(rng.choice(["Min", "Max"]), narrow(), narrow(), narrow())
    case("Where", np.asarray(narrow() > 0), narrow(), narrow())
    case("Expand", narrow(), shape)
    case("Transpose", tensor(), perm=axes)
    case("Tile", tensor(), some([1, 2, 3], rank))
    case("Concat", tensor(), tensor(), axis=axis)
    bounds = [-(2**63), -20, -2, -1, 0, 1, 2, 8, 2**62]
    steps = some([-3, -1, 1, 1, 2], len(part))
    case("Slice", tensor(), some(bounds, len(part)), some(bounds, len(part)), part, steps)
    case("Gather", tensor(), rng.integers(-size, size, (2, 3)), axis=axis)
    case("GatherElements", tensor(), rng.integers(-size, size, shape), axis=axis)
    case("ReduceMax", tensor(), part, keepdims=int(rng.integers(2)))
    case("ReduceL1", tensor(), part)
    case("ArgMin", tensor(), axis=axis, select_last_index=int(rng.integers(2)))
    case("TopK", tensor(), [size // 4 + 1], outputs=2, axis=axis, largest=int(rng.integers(2)))
    case("CumSum", abs(tensor()), np.array(axis), exclusive=1, reverse=int(rng.integers(2)))
    pads = [int(rng.integers(d)) for d in shape * 2]
    case("Pad", tensor(), pads, mode=rng.choice(["constant", "edge", "reflect"]))


def trees(prefix, targets):
    """Returns the attributes of five full trees with every test, and several votes on each leaf."""
    tests = ["BRANCH_" + test for test in ("LEQ", "LT", "GTE", "GT", "EQ", "NEQ")]
    nodes = [(tree, node) for tree in range(5) for node in range(15)]
    votes = [(tree, node, target) for tree, node in nodes if node >= 7 for target in range(targets)]
    return {
        "nodes_treeids": [tree for tree, _ in nodes],
        "nodes_nodeids": [node for _, node in nodes],
        "nodes_modes": [rng.choice(tests) if node < 7 else "LEAF" for _, node in nodes],
        "nodes_truenodeids": [2 * node + 1 if node < 7 else 0 for _, node in nodes],
        "nodes_falsenodeids": [2 * node + 2 if node < 7 else 0 for _, node in nodes],
        "nodes_featureids": some(3, len(nodes)),
        "nodes_values": some([-np.inf, -1, -0.0, 0, 1, np.inf], len(nodes)),
        "nodes_missing_value_tracks_true": some(2, len(nodes)),
        f"{prefix}_treeids": [tree for tree, _, _ in votes],
        f"{prefix}_nodeids": [node for _, node, _ in votes],
        f"{prefix}_ids": [target for _, _, target in votes],
        f"{prefix}_weights": (rng.random(len(votes)) / 12).tolist(),
        "base_values": (rng.random(targets) / 100).tolist(),
    }


def machine_learning():
    edges = rng.choice([np.nan, -np.inf, -1, -0.0, 0, 0.5, 1, np.inf], (150, 3)).astype(np.float32)
    for how in ("SUM", "AVERAGE", "MIN", "MAX"):
        attrs = {"n_targets": 2, "aggregate_function": how, **trees("target", 2)}
        case("ml.TreeEnsembleRegressor", edges, **attrs)
    for after in ("NONE", "SOFTMAX", "LOGISTIC", "SOFTMAX_ZERO", "PROBIT"):
        attrs = {"classlabels_int64s": [4, 2, 9], "post_transform": after, **trees("class", 3)}
        case("ml.TreeEnsembleClassifier", edges, outputs=2, **attrs)
    x, whole = floats(4, 3), rng.integers(-1, 3, (4, 3))
    texts, row = np.array([["b", "x", "a"]], object), [0.5, -1.0, 2.0]
    case("ml.SVMRegressor", x, coefficients=row, rho=[0.1], kernel_params=[0.0] * 3)
    case("ml.SVMRegressor", x, coefficients=row, rho=[0.1], kernel_params=[0.0] * 3, one_class=1)
    case("ml.LinearRegressor", x[0], coefficients=row)
    case("ml.FeatureVectorizer", x, x, inputdimensions=[2, 4])
    case("ml.Imputer", whole, imputed_value_int64s=[7, 8, 9], replaced_value_int64=-1)
    case("ml.Scaler", whole, offset=[1.0], scale=[0.5])
    case("ml.Normalizer", np.zeros((2, 3), np.float32), norm="L2")
    case("ml.OneHotEncoder", whole.astype(np.float32), cats_int64s=[2, 0])
    case("ml.OneHotEncoder", edges, cats_int64s=[1, 0])
    case("ml.LabelEncoder", edges, keys_floats=[0.0, 1.0], values_strings=["no", "yes"])
    case("ml.CategoryMapper", texts, cats_strings=["a", "b"], cats_int64s=[5, 1])
    case("ml.CategoryMapper", whole, cats_strings=["a", "b"], cats_int64s=[2, 1])


if __name__ == "__main__":
    old_opsets()
    machine_learning()
    for _ in range(25):
        random_shapes()
