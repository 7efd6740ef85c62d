"""Uses the service of docs/MODELS.md with the unmodified tritonclient, in every form."""

import itertools
import json
import pickle

import numpy as np
from service import client, triton
from tritonclient.utils import InferenceServerException

assert client.is_server_live() and client.is_server_ready()
assert "binary_tensor_data" in client.get_server_metadata()["extensions"]
metadata = client.get_model_metadata("risk")
assert metadata["inputs"] == [{"name": "features", "datatype": "FP32", "shape": [-1, 4]}], metadata
(version,) = metadata["versions"]
assert client.is_model_ready("risk") and client.is_model_ready("risk", version)
assert not client.is_model_ready("none")

rows = np.random.default_rng(1).normal(size=(50, 4)).astype(np.float32)
expected = pickle.load(open("model.pkl", "rb")).predict_proba(rows)
rows[0, 0] = np.nan  # the client writes it as a bare word


def features(binary, array=rows, datatype="FP32"):
    return [triton.InferInput("features", array.shape, datatype).set_data_from_numpy(array, binary)]


digests = set()
for binary_in, binary_out in itertools.product([False, True], repeat=2):
    outputs = [triton.InferRequestedOutput("probabilities", binary_out)]
    result = client.infer("risk", features(binary_in), version, outputs, request_id="7")
    np.testing.assert_allclose(result.as_numpy("probabilities")[1:], expected[1:], atol=1e-6)
    answer = result.get_response()
    assert answer["id"] == "7" and "cert" in answer["receipt"] and result.as_numpy("label") is None
    claims = json.loads(answer["parameters"]["claims"])
    digests.add((claims["input"], claims["output"]))
assert len(digests) == 1, digests

answer = client.infer("risk", features(True), parameters={"receipt": "later"}).get_response()
assert "receipt" not in answer and answer["parameters"]["transaction_id"], answer

for status, words, call in [
    ("404", "no model", lambda: client.infer("none", features(True))),
    ("404", "no version", lambda: client.infer("risk", features(True), "1")),
    ("404", "Unknown path", lambda: client.get_model_config("risk")),
    ("400", "features", lambda: client.infer("risk", features(True, rows[:, :3]))),
    ("400", "FP32", lambda: client.infer("risk", features(False, rows.astype("f2"), "FP16"))),
    ("415", "Compressed", lambda: client.infer("risk", features(True), request_compression_algorithm="gzip")),
]:
    try:
        call()
    except InferenceServerException as e:
        assert e.status() == status and words in str(e), e
    else:
        raise AssertionError(words)

print("tritonclient is content")
