// The answer to a call.
import { decodePart, encodeProof, withoutSignature } from "./proof.js";
import { type HttpResponse, REPLY_TO_HEADER } from "./transport.js";
import { fitsResponse } from "./verify.js";

export class Result {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Uint8Array;
  /** `VIEW.SEQNO` of the request's transaction. For a plain read, the newest one that it saw. */
  readonly transactionId?: string;
  /** Whether the handler's writes were kept, if the node says so. */
  readonly wrote?: boolean;
  /** The status of a first response that was too large to store, if the node knows it. */
  readonly firstStatus?: number;
  /** The file for `verify`: a proof, or a bare receipt if the endpoint is not provable. */
  readonly proof?: Uint8Array;

  constructor(response: HttpResponse, proof?: Uint8Array) {
    this.status = response.status;
    this.headers = response.headers;
    this.body = response.body;
    this.transactionId = response.headers.get("x-ms-ccf-transaction-id") ?? undefined;
    this.wrote = parseWrote(response.headers);
    const firstStatus = response.headers.get("x-concordat-first-status") ?? "";
    this.firstStatus = /^[1-9]\d\d$/.test(firstStatus) ? Number(firstStatus) : undefined;
    this.proof = proof;
  }

  text(): string {
    return new TextDecoder().decode(this.body);
  }

  /** Parses the body. Nothing checks that it has the given type. */
  json<T = unknown>(): T {
    return JSON.parse(this.text()) as T;
  }

  /** The error in the body, if it has the usual form. */
  get error(): { code: string; message: string } | undefined {
    try {
      const { code, message } = this.json<{ error: Record<string, unknown> }>().error;
      if (typeof code !== "string") return undefined;
      return { code, message: typeof message === "string" ? message : "" };
    } catch {
      return undefined;
    }
  }
}

/** At a node that does not reply to attempts, an app can set this header. */
function parseWrote(headers: Headers): boolean | undefined {
  const text = headers.has(REPLY_TO_HEADER) ? headers.get("x-concordat-wrote") : undefined;
  return text === "yes" || text === "no" ? text === "yes" : undefined;
}

/** Builds the proof of a response, if its receipt is of this very response. */
export async function proofOf(
  { status, headers, body }: HttpResponse,
  sent: Uint8Array = new Uint8Array(),
  receipt = decodeHeader(headers.get("x-concordat-receipt")),
): Promise<Uint8Array | undefined> {
  if (!receipt) return undefined;
  const transactionId = headers.get("x-ms-ccf-transaction-id") ?? undefined;
  const claims = decodeHeader(headers.get("x-concordat-proof"));
  if (!claims) {
    if (parseWrote(headers) === false) return undefined; // The handler only read that transaction.
    return (await fitsResponse(receipt, transactionId, status)) ? receipt : undefined;
  }
  const proof = { claims, request: withoutSignature(sent, claims), response: body, receipt };
  return (await fitsResponse(proof, transactionId, status)) ? encodeProof(proof) : undefined;
}

/** A malformed header counts as absent, since it must not hide the outcome of a write. */
function decodeHeader(value: string | null): Uint8Array | undefined {
  try {
    return value ? decodePart(value) : undefined;
  } catch {
    return undefined;
  }
}
