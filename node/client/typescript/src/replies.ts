// Whether a response is the reply to an attempt (docs/spec/clients.md).
import type { Result } from "./result.js";
import { REPLY_TO_HEADER } from "./transport.js";

const DOWNGRADE_MS = 30_000;

/** Knows the addresses that repeat the id of an attempt, as nodes do since 0.5.0. */
export class Replies {
  readonly #lackingSince = new Map<string, number | undefined>();

  belongs(host: string, attemptId: string, result: Result): boolean {
    const replyTo = result.headers.get(REPLY_TO_HEADER);
    if (replyTo === attemptId) this.#lackingSince.set(host, undefined);
    if (replyTo !== null) return replyTo === attemptId;
    if (!this.#lackingSince.has(host) || precedesReading(result)) return true;
    if (result.status >= 500) return false; // A proxy's own answer does not tell the node's version.
    const since = this.#lackingSince.get(host) ?? performance.now();
    this.#lackingSince.set(host, since);
    // The node has gone back to an earlier version.
    if (performance.now() - since >= DOWNGRADE_MS) this.#lackingSince.delete(host);
    return false;
  }
}

/** Tells the refusals that a node gives before it has read the request's headers. */
function precedesReading(result: Result): boolean {
  const isFull = result.status === 503 && result.error?.code === "SessionCapExhausted";
  return (isFull || [413, 414, 431].includes(result.status)) && !result.transactionId;
}
