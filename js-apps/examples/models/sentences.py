"""Compares three sentences, and saves request and answer for `concordat model replay`."""

import json
from pathlib import Path

import numpy as np
from service import client, triton
from tokenizers import Padding, Tokenizer

tokenizer = Tokenizer.from_file("tokenizer.json")
tokenizer.padding = Padding()
rows = tokenizer.compile().encode_batch(["The loan was repaid.", "The debt is settled.", "It rains."])
arrays = {
    "input_ids": np.array([row.ids for row in rows], dtype=np.int64),
    "attention_mask": np.array([row.attention_mask for row in rows], dtype=np.int64),
    "token_type_ids": np.array([row.type_ids for row in rows], dtype=np.int64),
}
inputs = [triton.InferInput(n, a.shape, "INT64").set_data_from_numpy(a) for n, a in arrays.items()]
outputs = [triton.InferRequestedOutput("last_hidden_state", binary_data=False)]
result = client.infer("minilm", inputs, outputs=outputs)
Path("sentences.bin").write_bytes(client.generate_request_body(inputs, outputs)[0])
Path("vectors.json").write_text(json.dumps(result.get_response()))

vectors = (result.as_numpy("last_hidden_state") * arrays["attention_mask"][..., None]).sum(axis=1)
vectors /= np.linalg.norm(vectors, axis=1, keepdims=True)
second, third = vectors[1:] @ vectors[0]
print(f"similarity to the first: {second:.1f} and {third:.1f}")
