/* global ccf */

const HEAD_BYTES = 16;

export function write(request) {
  ccf.kv.values.set(ccf.strToBuf(request.params.key), request.body.arrayBuffer());
  return { statusCode: 204 };
}

export function readHead(request) {
  const value = ccf.kv.values.get(ccf.strToBuf(request.params.key));
  return value ? { body: value.slice(0, HEAD_BYTES) } : { statusCode: 404 };
}

export function fillHeap() {
  const blocks = [];
  for (;;) blocks.push(new Uint8Array(100_000).fill(1));
}

// Stays near the limit of the stack for a while, so that many calls are there at once.
export function fillStack() {
  const descend = (depth) => {
    if (depth > 0) return descend(depth - 1) + 1;
    let sum = 0;
    for (let i = 0; i < 1_000_000; i++) sum += i;
    return sum;
  };
  return { body: descend(4000) };
}

export function answerBytes(request) {
  return { body: new Uint8Array(Number(request.params.count)).fill(1) };
}
