// What both entry points export.
export type { Data } from "./bytes.js";
export type * from "./client.js";
export type { Cosigner } from "./cosignatures.js";
export { type RequestCredential, sign, type Signer, type Token } from "./credential.js";
export { VerificationError } from "./errors.js";
export type { OnError } from "./failures.js";
export { CallError, NotRunError, OutcomeUnknownError, RefusedError } from "./outcomes.js";
export type { Claims, EventClaims } from "./proof.js";
export type { Result } from "./result.js";
export { type Expected, type Verdict, verify } from "./verify.js";
