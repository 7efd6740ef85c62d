"""Runs models here and in onnxruntime, in alternating rounds, and prints a table of the medians.

The times of one thread are CPU time. The gain from a second thread is by the clock, so it means
something only on two idle cores.
"""

import argparse
import base64
import json
import re
import subprocess
import time
from pathlib import Path
from statistics import median

import numpy as np
import onnxruntime
from models import CASES
from onnx import helper


class Ours:
    """The program of main.go, with one model."""

    def __init__(self, command):
        self.process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )

    def ask(self, request):
        print(json.dumps(request), file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def outputs(self, inputs):
        answer = self.ask({name: encode(x) for name, x in inputs.items()})
        return {name: decode(array) for name, array in answer.items()}

    def seconds(self, threads, runs):
        self.ask({"Threads": threads, "Runs": 1})  # fills the caches
        return self.ask({"Threads": threads, "Runs": runs})


def encode(x):
    data = base64.b64encode(x.tobytes()).decode()
    return {"Type": helper.np_dtype_to_tensor_dtype(x.dtype), "Shape": x.shape, "Data": data}


def decode(array):
    dtype = helper.tensor_dtype_to_np_dtype(array["Type"])
    return np.frombuffer(base64.b64decode(array["Data"]), dtype).reshape(array["Shape"])


def session(path):
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = options.inter_op_num_threads = 1
    return onnxruntime.InferenceSession(path, options, providers=["CPUExecutionProvider"])


def their_seconds(theirs, inputs, runs):
    theirs.run(None, inputs)  # fills the caches
    start = time.process_time()
    for _ in range(runs):
        theirs.run(None, inputs)
    return (time.process_time() - start) / runs


def compare(name, args):
    """Prints the row of a case."""
    path, inputs = CASES[name](args.folder)
    ours, theirs = Ours([args.program, "-profile", args.profile, path]), session(path)
    got, want = ours.outputs(inputs), theirs.run(None, inputs)[-1]
    difference = np.abs(got[theirs.get_outputs()[-1].name] - want).max()
    runs = max(2, int(args.seconds / their_seconds(theirs, inputs, 3)))
    rounds = []
    for _ in range(args.rounds):
        other, one = their_seconds(theirs, inputs, runs), ours.seconds(1, runs)
        gain = one["Wall"] / ours.seconds(2, runs)["Wall"] if not args.profile else 1
        rounds.append((other, one["CPU"], one["CPU"] / other, gain))
    status = Path(f"/proc/{ours.process.pid}/status").read_text()
    resident = int(status.split("VmHWM:")[1].split()[0]) * 1024
    ours.process.communicate()
    other, own, ratio, gain = map(median, zip(*rounds))
    print(
        f"| {name} | {other * 1e3:.3g} | {own * 1e3:.3g} | {ratio:.2f} | {gain:.2f} "
        f"| {difference:.1g} | {Path(path).stat().st_size / 1e6:.2g} | {resident / 1e6:.0f} |",
        flush=True,
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="built from main.go")
    parser.add_argument("folder", help="for the models that are made here")
    parser.add_argument("--only", default="", help="a regular expression for the models' names")
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--seconds", type=float, default=0.2, help="of each turn in a round")
    parser.add_argument("--profile", default="", help="a file for a CPU profile of one thread")
    args = parser.parse_args()
    print(f"| model | onnxruntime {onnxruntime.__version__}, ms | here, ms | ratio ", end="")
    print("| gain from two threads | largest difference | file, MB | most resident, MB |")
    print("|---|---|---|---|---|---|---|---|")
    for name in CASES:
        if re.search(args.only, name):
            compare(name, args)


if __name__ == "__main__":
    main()
