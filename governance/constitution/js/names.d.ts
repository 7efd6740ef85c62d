// What recovery.js and builtin.js take from actions.js and the node, for the type checker.

declare class Action {
  constructor(validate: Action["validate"], apply: Action["apply"]);
  validate: (args?: Record<string, unknown>) => void;
  apply: (args: Record<string, unknown> | undefined, proposalId: string) => void;
}

declare const actions: Map<string, Action>;
declare function checkNone(args: unknown): void;
declare function getSingletonKvKey(): ArrayBuffer;

interface ConstitutionHost {
  kv: Record<
    | "public:ccf.gov.builtin_app"
    | "public:ccf.gov.concordat.closed_service"
    | "public:ccf.gov.concordat.disclosures"
    | "public:ccf.gov.concordat.post_quantum"
    | "public:ccf.gov.concordat.readers"
    | "public:ccf.gov.members.encryption_public_keys"
    | "public:ccf.gov.members.follower_keys"
    | "public:ccf.gov.nodes.vacant_seats"
    | "public:ccf.gov.service.authority_overlap"
    | "public:ccf.gov.service.certificate_authority"
    | "public:ccf.gov.service.config"
    | "public:ccf.gov.service.recovery_approval",
    {
      get(key: ArrayBuffer): ArrayBuffer | undefined;
      has(key: ArrayBuffer): boolean;
      set(key: ArrayBuffer, value: ArrayBuffer): void;
      delete(key: ArrayBuffer): void;
      forEach(visit: (value: ArrayBuffer, key: ArrayBuffer) => void): void;
    }
  >;
  bufToJsonCompatible(bytes: ArrayBuffer): unknown;
  jsonCompatibleToBuf(value: unknown): ArrayBuffer;
  node: { triggerLedgerRekey(): void };
  strToBuf(text: string): ArrayBuffer;
  crypto: {
    isValidX509CertBundle(pem: string): boolean;
    verifySignature(algorithm: object, key: string, signature: ArrayBuffer, data: ArrayBuffer): boolean;
  };
}
