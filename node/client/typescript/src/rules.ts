// When a request may be sent again. This is the table of docs/spec/clients.md, without any I/O.
import { v7 as uuidv7 } from "uuid";
import type { Result } from "./result.js";

/** What follows an attempt. `resend` and `poll` stay at the node, and `retry` goes to the next. */
export type Step = "done" | "refused" | "give up" | "retry" | "resend" | "poll" | "redirect";

/** The state of one call. */
export interface Rules {
  /** An attempt may have written. */
  readonly inDoubt: boolean;
  readonly idempotencyKey?: string;
  /** The next attempt only asks where the body must go, and whether the endpoint honours keys. */
  readonly needsQuestion?: boolean;
  /** Returns the headers of the next attempt. */
  headers(): Record<string, string>;
  afterAnswer(answer: Result): Step;
  /** The request may have arrived, and what became of it is not known. */
  afterLoss(): Step;
  /** The question has reached a node that did not redirect it. Its answer may be lost. */
  afterQuestion?(answer?: Result): void;
}

const MAX_UNASKED_BODY_BYTES = 8192;
const HANDLER_HEADERS = ["x-concordat-error-id", "x-concordat-unproven", "x-concordat-receipt"];

const isSuccess = ({ status }: Result) => status >= 200 && status < 300;

const isError = (answer: Result, status: number, code: string) =>
  answer.status === status && answer.error?.code === code;

const isNotExecuted = (answer: Result) =>
  answer.headers.get("x-concordat-executed") === "no" && !answer.transactionId;

export const isRedirect = (answer: Result) =>
  [307, 308].includes(answer.status) && isNotExecuted(answer);

const isUnavailable = (answer: Result) =>
  isError(answer, 404, "FrontendNotOpen") || (answer.status >= 500 && isNotExecuted(answer));

export const isHandlerFailure = ({ status, headers }: Result) =>
  status >= 500 && HANDLER_HEADERS.some((name) => headers.has(name));

const isNodeFailure = (answer: Result) => answer.status >= 500 && !isHandlerFailure(answer);

/** An iterator also retries these refusals. */
export const mayPass = ({ status }: Result) => status === 408 || status === 429 || status >= 500;

/**
 * A node may lag behind the one that committed, and it calls a committed transaction invalid until
 * a recovered service is open.
 */
export const lacksReceipt = (answer: Result) =>
  isError(answer, 404, "TransactionPendingOrUnknown") || isError(answer, 404, "TransactionInvalid");

export function readRules(
  headers: Record<string, string>,
  isRetried?: (answer: Result) => boolean,
): Rules {
  return {
    inDoubt: false,
    // A GET that writes would do so at each retry.
    headers: () => ({ ...headers, "x-concordat-readonly": "true" }),
    afterLoss: () => "retry",
    afterAnswer(answer) {
      if (answer.status === 202 && answer.headers.has("retry-after")) return "poll";
      if (isSuccess(answer)) return "done";
      if (isRetried?.(answer)) return "retry";
      if (answer.wrote !== undefined) return "refused";
      if (isRedirect(answer)) return "redirect";
      return isUnavailable(answer) || isNodeFailure(answer) ? "retry" : "refused";
    },
  };
}

export class WriteRules implements Rules {
  inDoubt = false;
  idempotencyKey?: string;
  needsQuestion: boolean;
  #wantsProof = true;
  readonly #programChoseKey: boolean;
  readonly #isBrowser: boolean;

  constructor(key: string | null | undefined, bodyBytes: number, isBrowser: boolean) {
    if (key !== null) this.idempotencyKey = key ?? uuidv7();
    this.#programChoseKey = key !== undefined;
    this.#isBrowser = isBrowser;
    this.needsQuestion = !isBrowser && bodyBytes > MAX_UNASKED_BODY_BYTES;
  }

  headers(): Record<string, string> {
    const wait = this.#wantsProof ? "committed+proof" : "committed+receipt";
    const headers: Record<string, string> = { "x-concordat-wait": wait };
    if (this.#wantsProof && !this.#isBrowser) headers["x-concordat-fallback"] = "receipt";
    if (this.idempotencyKey) {
      headers["x-concordat-wait"] += ";idempotent";
      headers["idempotency-key"] = this.idempotencyKey;
    }
    return headers;
  }

  afterQuestion(answer?: Result): void {
    this.needsQuestion = false;
    const ignoresKeys =
      answer?.status === 204 && answer.headers.get("x-concordat-idempotency") === "ignored";
    if (ignoresKeys && !this.#programChoseKey) this.idempotencyKey = undefined;
  }

  afterLoss(): Step {
    this.inDoubt = true;
    return this.idempotencyKey ? "retry" : "give up";
  }

  afterAnswer(answer: Result): Step {
    if (isSuccess(answer)) return "done";
    if (
      isError(answer, 409, "ResponseNotStored") &&
      answer.transactionId &&
      answer.wrote !== false
    ) {
      return (answer.firstStatus ?? 200) < 300 ? "done" : "refused";
    }
    if (answer.wrote !== undefined) {
      // This is the handler's own answer. If it has used the key, no earlier attempt can run.
      return this.inDoubt && !answer.wrote ? "give up" : "refused";
    }
    if (isRedirect(answer)) return "redirect";
    const step = this.#askForLess(answer);
    if (step) return step;
    // In a browser, this may answer the second copy of a request that ran.
    if (isUnavailable(answer)) return this.#isBrowser ? this.afterLoss() : "retry";
    if (isNodeFailure(answer)) return this.afterLoss();
    if (isError(answer, 409, "OutcomeUnknown")) this.inDoubt = true;
    return this.inDoubt ? "give up" : "refused";
  }

  /** Handles an endpoint that has no proofs, or does not promise to honour keys. */
  #askForLess(answer: Result): Step | undefined {
    const lacks = (code: string) => isError(answer, 400, code) && isNotExecuted(answer);
    const keyed = this.idempotencyKey !== undefined;
    const needsKey = keyed && (this.inDoubt || this.#programChoseKey || this.#isBrowser);
    if (this.#wantsProof && lacks("NotProvable")) {
      this.#wantsProof = false;
      return "resend";
    }
    if (keyed && lacks("NotIdempotent")) {
      if (needsKey) return "give up";
      this.idempotencyKey = undefined;
      return "resend";
    }
    return undefined;
  }
}
