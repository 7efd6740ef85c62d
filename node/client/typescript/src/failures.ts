// The failed attempts of one call of an iterator.
import { type CallError, NotRunError } from "./outcomes.js";
import { isHandlerFailure } from "./rules.js";
import { ConnectError } from "./transport.js";

/** Is told of each failure that an iterator retries. If it throws, the iterator ends with that. */
export type OnError = (error: CallError) => unknown;

export class Failures {
  /** The last failure that is no outage, and may be there to stay. */
  lasting?: CallError;
  readonly #path: string;
  readonly #onError: OnError | undefined;
  readonly #logged = new Set<string>();
  #last?: CallError;

  constructor(path: string, onError: OnError | undefined) {
    if (onError !== undefined && typeof onError !== "function") {
      throw new TypeError("onError must be a function");
    }
    this.#path = path.replace(/\?.*/s, ""); // A cursor is private.
    this.#onError = onError;
  }

  async report(error: CallError): Promise<void> {
    this.#last = error;
    const isStranger = error.cause instanceof ConnectError && error.cause.isStranger;
    const answer = error.cause ? undefined : error.result; // Else it is of an earlier attempt.
    if (isStranger || (answer && isHandlerFailure(answer))) this.lasting = error;
    if (this.#onError) return void (await this.#onError(error));
    const cause = error.message.slice(0, 100); // The rest may differ each time.
    if (this.#logged.has(cause)) return;
    this.#logged.add(cause);
    console.warn(`concordat: retrying GET ${this.#path}: ${error.message}`);
  }

  /** Tells the end of the call's time from a refusal, and from what `onError` has thrown. */
  isTimeout(error: unknown): boolean {
    return error instanceof NotRunError && error !== this.#last;
  }
}
