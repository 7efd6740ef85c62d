// The error of verification. Those of calls are in outcomes.ts.

/** A receipt or proof is malformed, forged, or about something else than was expected. */
export class VerificationError extends Error {
  override readonly name = "VerificationError";
}
