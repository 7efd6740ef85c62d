// The errors of calls, which programs tell apart. A bad argument is a TypeError.
import type { Result } from "./result.js";

export interface CallDetails {
  result?: Result;
  idempotencyKey?: string;
  cause?: unknown;
}

/** A call that did not end with a committed answer. It holds no credentials. */
export abstract class CallError extends Error {
  /** The last answer, if one came. */
  readonly result?: Result;
  /** The key with which the write is safe to submit again, if it had one. */
  readonly idempotencyKey?: string;

  constructor(summary: string, { result, idempotencyKey, cause }: CallDetails) {
    const answer =
      result &&
      [result.status, JSON.stringify(result.error), ...readCauses(result)].join(" ").trim();
    const reason = cause instanceof Error ? cause.message : answer;
    super(reason ? `${summary}: ${reason}` : summary, { cause });
    this.result = result;
    this.idempotencyKey = idempotencyKey;
  }

  get code(): string | undefined {
    return this.result?.error?.code;
  }

  get proof(): Uint8Array | undefined {
    return this.result?.proof;
  }
}

/** The service said no. Nothing was written, unless the handler chose to keep its writes. */
export class RefusedError extends CallError {
  override readonly name = "RefusedError";
  declare readonly result: Result;

  constructor(details: CallDetails) {
    super("the service refused the request", details);
  }
}

/** The request had no effect, and will have none. */
export class NotRunError extends CallError {
  override readonly name = "NotRunError";

  constructor(details: CallDetails) {
    super("the request did not run", details);
  }
}

/** The request may have written, or may still. Submit it again only with the same key. */
export class OutcomeUnknownError extends CallError {
  override readonly name = "OutcomeUnknownError";

  constructor(details: CallDetails) {
    // `submit` refuses an empty key, and would take `undefined` as a new request.
    const { idempotencyKey = "" } = details;
    super("the request may have written", { ...details, idempotencyKey });
  }
}

/** Returns why each policy has refused the caller, which only the details of a 401 say. */
function readCauses(result: Result): string[] {
  if (result.status !== 401) return [];
  try {
    const { details } = result.json<{ error: { details: { message: unknown }[] } }>().error;
    return details.slice(0, 8).map(({ message }) => JSON.stringify(String(message).slice(0, 400)));
  } catch {
    return [];
  }
}
