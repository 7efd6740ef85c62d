// The answer to a call.
import { decodePart, encodeProof, withoutSignature } from "./proof.js";
import type { HttpResponse } from "./transport.js";

export class Result {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Uint8Array;
  /** `VIEW.SEQNO` of the request's transaction. For a plain read, the newest one that it saw. */
  readonly transactionId?: string;
  /** The file for `verify`: a proof, or a bare receipt if the endpoint is not provable. */
  readonly proof?: Uint8Array;

  constructor(response: HttpResponse, proof?: Uint8Array) {
    this.status = response.status;
    this.headers = response.headers;
    this.body = response.body;
    this.transactionId = response.headers.get("x-ms-ccf-transaction-id") ?? undefined;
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

/** Builds the proof of a response, and does not verify it. */
export async function proofOf(
  response: HttpResponse,
  sent: Uint8Array = new Uint8Array(),
): Promise<Uint8Array | undefined> {
  const receipt = decodeHeader(response.headers.get("x-concordat-receipt"));
  const claims = decodeHeader(response.headers.get("x-concordat-proof"));
  if (!receipt || !claims) return receipt;
  const request = withoutSignature(sent, claims);
  return encodeProof({ claims, request, response: response.body, receipt });
}

/** A malformed header counts as absent, since it must not hide the outcome of a write. */
function decodeHeader(value: string | null): Uint8Array | undefined {
  try {
    return value ? decodePart(value) : undefined;
  } catch {
    return undefined;
  }
}
