function read(kv, request) {
  const sealed = kv.notes.get(ccf.strToBuf(request.params.id));
  if (sealed === undefined) return { body: "unknown" };
  const note = concordat.erasure.open(sealed);
  return { body: note === undefined ? "erased" : ccf.bufToStr(note) };
}

// The response repeats the note, so an idempotency key stores a second copy of it.
export function put(request) {
  const sealed = concordat.erasure.seal(request.params.name, request.body.arrayBuffer());
  ccf.kv.notes.set(ccf.strToBuf(request.params.id), sealed);
  return { body: request.body.text() };
}

export function get(request) {
  return read(ccf.kv, request);
}

export function past(request) {
  return read(ccf.historicalState.kv, request);
}

export function erase(request) {
  return { body: String(concordat.erasure.erase(request.params.name)) };
}

export function status(request) {
  return { body: concordat.erasure.status(request.params.name).state };
}
