export const HOUR = 3_600_000;
const best = ccf.strToBuf("best");

export function bid(request) {
  const { amount } = request.body.json();
  ccf.kv.bids.set(best, ccf.jsonCompatibleToBuf({ amount, account: request.caller.account }));
  ccf.rpc.setClaimsDigest(ccf.crypto.digest("SHA-256", request.body.arrayBuffer()));
  concordat.schedule(concordat.now() + HOUR, "/close");
  return { statusCode: amount > 0 ? 200 : 400, body: { id: crypto.randomUUID() } };
}

export function close() {
  const { account } = ccf.bufToJsonCompatible(ccf.kv.bids.get(best));
  concordat.events.emit(account, [concordat.now(), Date.now()], { keepSeconds: 86400 });
  return {};
}

export function bids() {
  const last = ccf.consensus.getLastCommittedTxId().seqno;
  const { seqnos } = concordat.index.getSeqnos("bids", best, 1, last);
  const states = seqnos.map((seqno) => ccf.historical.getStateRange(seqno, seqno, seqno, 60));
  if (states.includes(null)) return { statusCode: 202, headers: { "retry-after": "1" } };
  return { body: states.map(([{ kv }]) => ccf.bufToJsonCompatible(kv.bids.get(best)).amount) };
}

export function who({ caller, query }) {
  return { body: { ...caller, account: caller.account, query } };
}
