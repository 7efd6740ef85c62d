// Sends a request to one node after another, as long as its rules allow.
import { type CallDetails, NotRunError, OutcomeUnknownError, RefusedError } from "./errors.js";
import { proofOf, Result } from "./result.js";
import type { Rules, Step } from "./rules.js";
import { backOff, withSilenceTimeout } from "./time.js";
import { ConnectError, type HttpRequest, type Transport } from "./transport.js";

const SILENCE_TIMEOUT_MS = 30_000;
const MAX_RETRY_AFTER_SECONDS = 60;
const MAX_REDIRECTS = 20;

export interface Call {
  path: string;
  request: HttpRequest;
  rules: Rules;
  /** Ends the retries, at `deadline` on the clock of `performance` at the latest. */
  signal: AbortSignal;
  deadline: number;
  /** Also ends an attempt whose bytes move. */
  cutOff: AbortSignal | undefined;
}

export class Nodes {
  readonly #origins: string[];
  readonly #transport: Transport;
  /** The index of the address at which calls begin. */
  #preferred = 0;

  constructor(urls: string | readonly string[], transport: Transport) {
    this.#origins = [urls].flat().map(originOf);
    if (this.#origins.length === 0) throw new TypeError("give the address of at least one node");
    this.#transport = transport;
  }

  async call(call: Call): Promise<Result> {
    const { path, rules, signal } = call;
    let index = this.#preferred;
    let location: string | undefined;
    let redirects = 0;
    let pauses = 0;
    const details: CallDetails = { cause: signal.reason };
    while (!signal.aborted) {
      const url = location ?? `${this.#origins[index]}${path}`;
      const { step, result, cause } = await this.#attempt(url, call);
      if (step === "done" && result) return result;
      details.idempotencyKey = rules.idempotencyKey;
      details.result = result ?? details.result;
      // An earlier failure says more than that the time is over.
      if (result || !signal.aborted || pauses === 0) details.cause = cause;
      if (step === "refused") throw new RefusedError(details);
      if (step === "resend") continue;
      if (step === "redirect" && redirects < MAX_REDIRECTS) {
        redirects++;
        location = parseHttps(result?.headers.get("location"), url)?.href;
        if (location) continue;
      }
      if (step !== "poll") {
        index = (index + 1) % this.#origins.length;
        this.#preferred = index;
        location = undefined;
        redirects = 0;
      }
      if (step === "give up") break;
      await backOff(pauses++, signal, retryAfterMs(result));
    }
    throw rules.inDoubt ? new OutcomeUnknownError(details) : new NotRunError(details);
  }

  async #attempt(
    url: string,
    { request, rules, deadline, cutOff }: Call,
  ): Promise<CallDetails & { step: Step }> {
    const headers = new Headers(request.headers);
    for (const [name, value] of Object.entries(rules.headers())) headers.set(name, value);
    try {
      const silence = Math.min(SILENCE_TIMEOUT_MS, deadline - performance.now());
      const sent = request.body?.length ?? 0;
      const response = await withSilenceTimeout(silence, sent, cutOff, (signal, onReceived) =>
        this.#transport.send(url, { ...request, headers, onReceived }, signal),
      );
      const result = new Result(response, await proofOf(response, request.body));
      return { step: rules.afterAnswer(result), result };
    } catch (cause) {
      return { step: cause instanceof ConnectError ? "retry" : rules.afterLoss(), cause };
    }
  }
}

function retryAfterMs(result: Result | undefined): number {
  const text = result?.status === 503 ? (result.headers.get("retry-after") ?? "") : "";
  return /^\d{1,9}$/.test(text) ? 1000 * Math.min(Number(text), MAX_RETRY_AFTER_SECONDS) : 0;
}

function parseHttps(text: string | null | undefined, base?: string): URL | undefined {
  if (!text || !URL.canParse(text, base)) return undefined;
  const url = new URL(text, base);
  return url.protocol === "https:" ? url : undefined;
}

function originOf(address: string): string {
  const url = parseHttps(address);
  if (!url || url.href !== `${url.origin}/`) {
    throw new TypeError("the address of a node must be https://HOST:PORT");
  }
  return url.origin;
}
