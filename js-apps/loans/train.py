"""Makes models/loan-risk.onnx from invented loans. It says nothing about real ones."""

from pathlib import Path

import numpy as np
from skl2onnx import convert_sklearn
from skl2onnx.common.data_types import FloatTensorType
from sklearn.linear_model import LogisticRegression

LOANS = 20_000


def main() -> None:
    random = np.random.default_rng(1)
    # amount / income, debts / income, late payments
    features = np.column_stack(
        [random.gamma(2, 0.3, LOANS), random.gamma(1.5, 0.5, LOANS), random.poisson(0.5, LOANS)]
    )
    odds = np.exp(features @ [1.5, 1.2, 0.8] - 4.5)
    defaulted = random.random(LOANS) < odds / (1 + odds)
    model = LogisticRegression().fit(features, defaulted.astype(np.int64))
    file = convert_sklearn(
        model,
        "loan-risk",
        initial_types=[("features", FloatTensorType([None, 3]))],
        options={"zipmap": False},
    )
    Path(__file__).with_name("models").joinpath("loan-risk.onnx").write_bytes(
        file.SerializeToString()
    )


if __name__ == "__main__":
    main()
