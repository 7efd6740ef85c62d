// Whether a response is the reply to an attempt (docs/spec/clients.md).
import type { Result } from "./result.js";
import { REPLY_TO_HEADER } from "./transport.js";

/** Knows the addresses that repeat the id of an attempt. CCF's nodes never do. */
export class Replies {
  readonly #replying = new Set<string>();

  belongs(host: string, attemptId: string, result: Result): boolean {
    const replyTo = result.headers.get(REPLY_TO_HEADER);
    if (replyTo === attemptId) this.#replying.add(host);
    if (replyTo !== null) return replyTo === attemptId;
    return !this.#replying.has(host) || precedesReading(result);
  }
}

/** Tells the refusals that a node gives before it has read the request's headers. */
function precedesReading(result: Result): boolean {
  const isFull = result.status === 503 && result.error?.code === "SessionCapExhausted";
  return (isFull || [413, 414, 431].includes(result.status)) && !result.transactionId;
}
