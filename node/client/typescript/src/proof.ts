// The file that proves an answer or an event (docs/spec/proofs.md).
import { base64urlnopad } from "@scure/base";
import { Tagged } from "cborg";
import { concat, equal, sha256Hex, toBytes, toText } from "./bytes.js";
import { asArray, asBytes, asHexDigest, asMap, asObject, asString, check } from "./check.js";
import { decodeCbor, Label } from "./cose.js";

const FILE_VERSION = "concordat-proof/1";
const CLAIMS_VERSION = "concordat-answer/1";
const EVENT_VERSION = "concordat-event/1";
const MAX_CLAIMS_BYTES = 4096;

/** The codec takes many times its input in memory, so a large body goes through it in pieces. */
const PIECE_BYTES = 3 << 14;
const PIECE_CHARACTERS = 4 << 14;

/** What a node vouches for. Digests are SHA-256 in hex. */
export interface Claims {
  version: string;
  salt: string;
  app: {
    kind: "voted" | "custom" | "program";
    digest?: string;
    measurement?: string;
    host_data?: string;
  };
  /** Of the transaction, in milliseconds since 1970. Stored proofs of 0.4.0 have none. */
  time?: number;
  caller: {
    policy: string;
    id?: string;
    account?: string;
    organisation?: string;
    issuer?: string;
    subject?: string;
  }[];
  method: string;
  target: string;
  request_type: string;
  request_digest: string;
  /** So many bytes at the end of a signed request are zeros in the proof. */
  signature_size?: number;
  signature_digest?: string;
  status: number;
  response_type: string;
  response_digest: string;
  claims_digest?: string;
  inference?: boolean;
  wrote: boolean;
}

/** An event can have many proofs. `transaction_id`, `to` and `index` tell it from all others. */
export interface EventClaims extends Pick<Claims, "version" | "salt" | "app"> {
  time: number;
  to: string;
  /** The transaction that emitted the event. The proof's receipt is of a later one. */
  transaction_id: string;
  index: number;
  value_digest: string;
}

export function isEvent(claims: Claims | EventClaims): claims is EventClaims {
  return claims.version === EVENT_VERSION;
}

/** A part of a request. */
export type Part = "method" | "target" | "body";

export type Proof = Record<"claims" | "request" | "response" | "receipt", Uint8Array>;

export async function encodeProof(proof: Proof): Promise<Uint8Array> {
  const json = {
    version: FILE_VERSION,
    claims: encodePart(proof.claims),
    request: encodePart(proof.request),
    response: encodePart(proof.response),
    receipt_bytes: encodePart(proof.receipt),
    receipt_digest: await sha256Hex(proof.receipt),
  };
  return toBytes(JSON.stringify(json));
}

/** Puts zeros for a signature, with which a holder of the proof could send the request again. */
export function withoutSignature(request: Uint8Array, claims: Uint8Array): Uint8Array {
  try {
    const { version, signature_size: size } = JSON.parse(toText(claims)) as Claims;
    // A signed request for an event has its cursor, which tells of other events.
    if (version === EVENT_VERSION) return new Uint8Array();
    return size ? new Uint8Array(request).fill(0, -size) : request;
  } catch {
    return request; // `verify` refuses such claims.
  }
}

/** Reads what `encodeProof` wrote, and nothing else. */
export async function parseProof(file: Uint8Array, json: Record<string, unknown>): Promise<Proof> {
  check(json.version === FILE_VERSION, `this library reads only ${FILE_VERSION}`);
  const proof = {
    claims: decodePart(asString(json.claims)),
    request: decodePart(asString(json.request)),
    response: decodePart(asString(json.response)),
    receipt: decodePart(asString(json.receipt_bytes)),
  };
  check(
    equal(await encodeProof(proof), file),
    "the proof was changed or formatted: use the file as it was saved",
  );
  return proof;
}

/** Reads the claims, and compares them with both bodies. It verifies no signature. */
export async function parseClaims(proof: Proof): Promise<Claims | EventClaims> {
  const { claims, request, response } = proof;
  check(claims.length <= MAX_CLAIMS_BYTES, "the claims are too long");
  const json = asObject(JSON.parse(toText(claims)));
  if (json.version === EVENT_VERSION) {
    check(request.length === 0, "a request was added to the proof of an event");
    check(json.value_digest === (await sha256Hex(response)), "another value was emitted");
    return json as unknown as EventClaims;
  }
  check(json.version === CLAIMS_VERSION, "the claims have an unknown version");
  asHexDigest(json.salt);
  check(json.request_digest === (await sha256Hex(request)), "another request was answered");
  check(json.response_digest === (await sha256Hex(response)), "another response was given");
  return json as unknown as Claims; // The stamp shows that a node wrote the rest.
}

/** Lists the parts of a proof's request that no signature of the caller covers. */
export function findUnsigned(claims: Claims, request: Uint8Array): Part[] {
  const parts = ["method", "target"] as const;
  if (claims.caller.every(({ policy }) => policy !== "user_cose_sign1")) return [...parts, "body"];
  try {
    const message = decodeCbor(request);
    const [bytes] = asArray(message instanceof Tagged ? message.value : message, 4);
    const header = asMap(decodeCbor(asBytes(bytes)));
    return parts.filter((part) => header.get(Label[part]) !== claims[part]);
  } catch {
    return [...parts]; // What cannot be read counts as unsigned.
  }
}

function encodePart(bytes: Uint8Array): string {
  let text = "";
  for (let start = 0; start < bytes.length; start += PIECE_BYTES) {
    text += base64urlnopad.encode(bytes.subarray(start, start + PIECE_BYTES));
  }
  return text;
}

export function decodePart(text: string): Uint8Array {
  const pieces = [];
  for (let start = 0; start < text.length; start += PIECE_CHARACTERS) {
    pieces.push(base64urlnopad.decode(text.slice(start, start + PIECE_CHARACTERS)));
  }
  return concat(...pieces);
}
