// The calls of a program.
import { toBytes } from "./bytes.js";
import { authorization, type RequestCredential, sign } from "./credential.js";
import { NotRunError, RefusedError } from "./errors.js";
import { Nodes } from "./nodes.js";
import type { Result } from "./result.js";
import { readRules, type Rules, WriteRules } from "./rules.js";
import { backOff, whenAborted, withTimeout } from "./time.js";
import type { HttpRequest, Transport } from "./transport.js";

const CALL_TIMEOUT_MS = 60_000;
const EVENT_WAIT_SECONDS = 20;
const COSE = "application/cose";
/** The safety of retries rests on these. With `expect`, Node.js sends a request early. */
const RESERVED_HEADERS = ["idempotency-key", "x-concordat-wait", "x-concordat-read", "expect"];
/** It only completes paths for the URL parser. Nothing is sent there. */
const ANY_ORIGIN = "https://node.invalid";

export interface ClientOptions {
  /**
   * Milliseconds for a call with all its retries. Without it a call retries for a minute, and goes
   * on while its bytes move.
   */
  timeout?: number;
}

export interface CallOptions extends ClientOptions {
  headers?: Record<string, string>;
  signal?: AbortSignal;
}

export interface SubmitOptions extends CallOptions {
  /** The default is a new UUIDv7. `null` sends none, so a browser may then write twice. */
  idempotencyKey?: string | null;
}

export interface ReadOptions extends CallOptions {
  /** `false` takes what one node has, which may be stale or not committed. */
  linearizable?: boolean;
  /** Asks a provable endpoint for a proof, which adds a transaction to the ledger. */
  proof?: boolean;
}

export interface EventOptions extends Omit<CallOptions, "timeout"> {
  /** The cursor of the last event that the program has handled. */
  after?: string;
}

export interface Page<T> {
  value: T;
  /** The path from which `pages` resumes. The last page has none. */
  next?: string;
  result: Result;
}

export interface AccountEvent<T> {
  cursor: string;
  /** The time of its transaction, in milliseconds since 1970. */
  time: number;
  value: T;
}

/** A connection to a service, from `connect`. Its calls may run at the same time. */
export class Client {
  readonly #nodes: Nodes;
  readonly #transport: Transport;
  readonly #credential: RequestCredential;
  readonly #timeout: number | undefined;
  #closed = false;

  constructor(
    urls: string | readonly string[],
    transport: Transport,
    credential: RequestCredential = {},
    options: ClientOptions = {},
  ) {
    this.#nodes = new Nodes(urls, transport);
    this.#transport = transport;
    this.#credential = credential;
    this.#timeout = options.timeout;
  }

  /**
   * Writes at most once, and waits for the commit.
   *
   * @param body text and bytes are sent as they are, and other values as JSON
   * @throws {RefusedError | NotRunError | OutcomeUnknownError}
   */
  async submit(
    method: string,
    path: string,
    body?: unknown,
    options: SubmitOptions = {},
  ): Promise<Result> {
    if (!/^(POST|PUT|PATCH|DELETE)$/i.test(method)) {
      throw new TypeError("submit takes POST, PUT, PATCH or DELETE: use read for GET");
    }
    const key = options.idempotencyKey;
    if (key === "") {
      throw new TypeError("the key is empty, so a repeat could write twice: read what happened");
    }
    if (key != null && !/^[!-~]{1,255}$/.test(key)) {
      throw new TypeError("an idempotency key has 1 to 255 ASCII characters, without blanks");
    }
    const { type, bytes } = await encodeBody(body);
    const headers = new Headers(options.headers);
    if (type && !headers.has("content-type")) headers.set("content-type", type);
    const request = { method: method.toUpperCase(), headers, body: bytes };
    if (this.#credential.signer && headers.get("content-type") !== COSE) {
      request.body = await sign(this.#credential.signer, bytes);
      headers.set("content-type", COSE);
    }
    const rules = new WriteRules(key, this.#transport.resends);
    return this.#call(path, request, rules, options.signal, options.timeout ?? this.#timeout);
  }

  /**
   * Reads with GET. The answer shows all that was committed when the call began.
   *
   * @throws {RefusedError | NotRunError}
   */
  async read(path: string, options: ReadOptions = {}): Promise<Result> {
    const consistency: Record<string, string> = {};
    if (options.proof) consistency["x-concordat-wait"] = "committed+proof";
    else if (options.linearizable ?? true) consistency["x-concordat-read"] = "linearizable";
    const request = { method: "GET", headers: new Headers(options.headers) };
    const timeout = options.timeout ?? this.#timeout;
    return this.#call(path, request, readRules(consistency), options.signal, timeout);
  }

  /** Reads the pages of a list, following `nextLink` or `@nextLink` at any node. */
  async *pages<T = unknown>(
    path: string,
    options: ReadOptions = {},
  ): AsyncGenerator<Page<T>, void> {
    let next: string | undefined = path;
    while (next !== undefined) {
      const current: string = next;
      const result = await this.read(current, options);
      const value = result.json<T & Record<string, unknown>>();
      const link = value.nextLink ?? value["@nextLink"];
      next = link && typeof link === "string" ? pathOf(new URL(link, urlOf(current))) : undefined;
      yield { value, next, result };
      if (next === current) await backOff(Infinity, options.signal); // The list is still loading.
    }
  }

  /**
   * Yields the events of the caller's account in order, across any outage, until the signal aborts.
   *
   * @throws {RefusedError}
   */
  async *events<T = unknown>(
    path: string,
    options: EventOptions = {},
  ): AsyncGenerator<AccountEvent<T>, void> {
    const url = urlOf(path);
    url.searchParams.set("wait", String(EVENT_WAIT_SECONDS));
    if (options.after) url.searchParams.set("after", options.after);
    while (!options.signal?.aborted) {
      const result = await this.#pollEvents(pathOf(url), options);
      if (!result) continue;
      const { cursor, events } = result.json<{ cursor?: string; events?: AccountEvent<T>[] }>();
      if (!cursor || !Array.isArray(events)) throw new TypeError(`${path} serves no events`);
      url.searchParams.set("after", cursor);
      yield* events;
      if (events.length === 0) await backOff(0, options.signal);
    }
  }

  /** Closes the connections, once your calls have ended. Idle ones keep no program running. */
  close(): void {
    this.#closed = true;
    this.#transport.close?.();
  }

  async #pollEvents(path: string, options: EventOptions): Promise<Result | undefined> {
    const poll = () => {
      const request = { method: "GET", headers: new Headers(options.headers) };
      return this.#call(path, request, readRules({}), options.signal, undefined);
    };
    try {
      return await poll().catch((error: unknown) => {
        // The token may have expired during the wait.
        if (error instanceof RefusedError && error.result.status === 401) return poll();
        throw error;
      });
    } catch (error) {
      if (error instanceof NotRunError) return undefined;
      throw error;
    }
  }

  async #call(
    path: string,
    request: HttpRequest,
    rules: Rules,
    cancel: AbortSignal | undefined,
    total: number | undefined,
  ) {
    const target = pathOf(urlOf(path));
    const timeout = total ?? CALL_TIMEOUT_MS;
    const reserved = RESERVED_HEADERS.find((name) => request.headers.has(name));
    if (reserved) throw new TypeError(`the header ${reserved} is reserved: use the call's options`);
    if (!(timeout > 0)) throw new TypeError("a timeout is a positive number of milliseconds");
    if (this.#closed) throw new TypeError("the client is closed");
    const deadline = performance.now() + timeout;
    return withTimeout(timeout, cancel, async (signal) => {
      const { token } = this.#credential;
      if (token !== undefined) {
        const bearer = await Promise.race([authorization(token), whenAborted(signal)]);
        if (bearer) request.headers.set("authorization", bearer);
      }
      const cutOff = total === undefined ? cancel : signal;
      return this.#nodes.call({ path: target, request, rules, signal, deadline, cutOff });
    });
  }
}

/** Bytes are copied, so that all attempts send the same, whatever the program does meanwhile. */
async function encodeBody(body: unknown): Promise<{ type?: string; bytes: Uint8Array }> {
  if (body === undefined) return { bytes: new Uint8Array() };
  if (typeof body === "string") return { type: "text/plain", bytes: toBytes(body) };
  if (ArrayBuffer.isView(body) || body instanceof ArrayBuffer || body instanceof Blob) {
    const copy = await new Blob([body as BlobPart]).arrayBuffer();
    return { type: "application/octet-stream", bytes: new Uint8Array(copy) };
  }
  return { type: "application/json", bytes: toBytes(JSON.stringify(body)) };
}

function urlOf(path: string): URL {
  if (!path.startsWith("/") || path.includes("#")) {
    throw new TypeError("a path begins with / and has no #, as /app/notes/1");
  }
  return new URL(ANY_ORIGIN + path);
}

function pathOf(url: URL): string {
  return url.pathname + url.search;
}
