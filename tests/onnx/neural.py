"""Writes models of one neural operator with random shapes and attributes. onnxruntime gives the
answers: neural.py FOLDER"""

import numpy as np

from single import case, floats, rng, some

coarse = np.array(0.03, np.float32)  # the scale of a result


def one(*options):
    return options[rng.integers(len(options))]


def small(kind, *shape):
    """Returns bytes within 7 bits: beyond them onnxruntime's products overflow on some processors."""
    return np.asarray(rng.integers(-60 * (kind == np.int8), 60, shape), kind)


def scales(*shape):
    return np.asarray(rng.uniform(0.01, 0.02, shape), np.float32)


def window(rank):
    attrs = {"kernel_shape": some([2, 3], rank), "strides": some([1, 2, 3], rank)}
    if one(True, False, False):
        return attrs | {"auto_pad": one("SAME_UPPER", "SAME_LOWER", "VALID"), "strides": [2] * rank}
    return attrs | {"pads": some([0, 1], 2 * rank), "dilations": some([1, 1, 2], rank)}


def windows():
    rank, groups, filters = one(1, 2, 2, 3), one(1, 1, 3), one(1, 5, 18)
    x = floats(2, 2 * groups, *some([5, 6, 9], rank))
    attrs = window(rank) | {"group": groups}
    w = floats(groups * filters, 2, *attrs["kernel_shape"])
    case("Conv", x, w, floats(len(w)), **attrs)
    bytes_x, zero = small(np.uint8, *x.shape), small(np.uint8)
    case("ConvInteger", bytes_x, small(np.uint8, *w.shape), zero, small(np.uint8), **attrs)
    left, result = (bytes_x, scales(), zero), (coarse, np.array(128, np.uint8))
    right = small(np.int8, *w.shape), scales(len(w)), np.zeros(len(w), np.int8)
    case("QLinearConv", *left, *right, *result, small(np.int32, len(w)), **attrs)
    attrs = window(rank)
    attrs["ceil_mode"] = one(0, 1) if "pads" in attrs else 0
    case("MaxPool", one(x, bytes_x), outputs=2, storage_order=one(0, 1), **attrs)
    disputed = attrs["ceil_mode"] and max(attrs["dilations"]) > 1  # see docs/spec/onnx.md
    case("AveragePool", x, count_include_pad=one(0, 1 - disputed), **attrs)
    case("AveragePool", floats(1, 2, 40, 40), kernel_shape=[5, 4], strides=[5, one(3, 4)])


def products():
    m, k, n = some([1, 3, 17], 3)
    a, b = one([k], [m, k], [2, m, k], [2, 1, m, k]), one([k], [k, n], [2, k, n], [1, k, n])
    kind = one(np.float32, np.float64, np.int32, np.int64)
    case("MatMul", small(kind, *a), small(kind, *b))
    c = floats(*one([], [1], [n], [m, 1], [1, n], [m, n]))
    case("Gemm", floats(k, m), floats(n, k), c, transA=1, transB=1, alpha=one(1.0, 0.5))
    left = small(np.uint8, 2, m, k), scales(), small(np.uint8)
    right = small(np.int8, k, n), scales(n), small(np.int8, n)
    case("MatMulInteger", left[0], right[0], left[2], right[2])
    case("QLinearMatMul", *left, *right, coarse, np.array(128, np.uint8))


def lines():
    x, axis = floats(*some([1, 2, 9], 3)), one(0, 1, 2, -1)
    case(one("Softmax", "LogSoftmax"), x, axis=axis, opset=one(11, 13))
    case("LayerNormalization", x, floats(*x.shape[axis:]), floats(*x.shape[axis:]), axis=axis)
    case("DynamicQuantizeLinear", x * one(1, 0), outputs=3)


def resizing():
    x, mode = floats(1, 2, *some([4, 7, 10], 2)), one("nearest", "linear", "cubic")
    transform = one("half_pixel", "pytorch_half_pixel", "align_corners", "asymmetric")
    factors = np.array([1, 1, *some([0.625, 1.25, 2, 3], 2)], np.float32)
    case("Resize", x, None, factors, mode=mode, coordinate_transformation_mode=transform)
    case("Resize", x, None, None, [1, 2, 3, 13], mode=one("linear", "cubic"), antialias=1)
    case("Resize", x, np.array([1, 1, 2, 3], np.float32), mode=one("nearest", "linear"), opset=10)


def decoders():
    rank, groups = one(1, 2, 2, 3), one(1, 1, 2)
    x = floats(2, 3 * groups, *some([3, 4, 6], rank))
    w = floats(3 * groups, one(1, 5), *some([3, 4], rank))
    attrs = {"group": groups, "strides": some([2, 3], rank)}
    attrs |= one(
        {"auto_pad": one("SAME_UPPER", "SAME_LOWER", "VALID")},
        {"pads": some([0, 1], 2 * rank), "output_padding": some([0, 1], rank)},
        {"dilations": some([1, 2], rank)},
    )
    case("ConvTranspose", x, w, floats(groups * w.shape[1]), **attrs)
    factors = floats(3 * groups), floats(3 * groups)
    case("InstanceNormalization", x, *factors)
    case("GroupNormalization", x, *factors, num_groups=one(1, 3))
    case("PRelu", x, floats(3 * groups, *[1] * rank))


def recurrent():
    direction, size = one("forward", "reverse", "bidirectional"), one(1, 5, 18)
    ways = 1 + (direction == "bidirectional")
    x, lengths = floats(4, 3, 6), one(None, np.array(some([0, 1, 3, 4], 3), np.int32))
    attrs = {"direction": direction, "hidden_size": size} | one({}, {}, {"clip": 0.7})

    def inputs(gates):
        weights = floats(ways, gates * size, 6) / 2, floats(ways, gates * size, size) / 4
        bias = one(None, floats(ways, 2 * gates * size))
        return x, *weights, bias, lengths, floats(ways, 3, size)

    case("RNN", *inputs(1), outputs=2, **attrs)
    case("GRU", *inputs(3), outputs=2, linear_before_reset=one(0, 1), **attrs)
    case("LSTM", *inputs(4), floats(ways, 3, size), floats(ways, 3 * size), outputs=3, **attrs)


if __name__ == "__main__":
    for _ in range(40):
        windows()
        products()
        lines()
        resizing()
    for _ in range(20):
        decoders()
        recurrent()
