// The rows and the functions of the node that organisations.js, rotation.js and former.js use, for
// the type checker.

declare function invalidateOtherOpenProposals(proposalId: string): void;

declare namespace Organisations {
  interface Table {
    size: number;
    has(key: ArrayBuffer): boolean;
    get(key: ArrayBuffer): ArrayBuffer | undefined;
    set(key: ArrayBuffer, value: ArrayBuffer): void;
    delete(key: ArrayBuffer): void;
    forEach(visit: (value: ArrayBuffer, key: ArrayBuffer) => void): void;
  }

  interface Host {
    kv: Record<string, Table>;
    crypto: {
      isValidX509CertBundle(pem: string): boolean;
      digest(algorithm: string, bytes: ArrayBufferLike): ArrayBuffer;
    };
    node: { triggerLedgerRekey(): void };
    pemToId(pem: string): string;
  }

  type Member = { status: string; recovery_role?: string; member_data?: Record<string, unknown> };
  type Leaver = Member & { id: string; operator: string; hasShare: boolean };
  type Seat = { operator?: string };
  type Admission = {
    name: string;
    cert: string;
    encryption_pub_key: string;
    operator_cert: string;
    replaces?: string;
  };

  type Keys = Partial<
    Record<"name" | "cert" | "encryption_pub_key" | "operator_id" | "operator_cert", unknown>
  >;
  type Departure = { why: string; left: string; proposal_id: string; successor?: string };
  type Former = Departure & {
    name?: string;
    operator_id?: string;
    cert: string;
    revoked: Record<string, string>;
    allowed_by?: string;
  };

  // What the interpreter has, and the type checker's library lacks.
  type Decoder = { fromBase64(text: string): Uint8Array };
  type RawJSON = { rawJSON(text?: string): unknown };
  type Reviver = (key: string, value: unknown, context?: { source?: string }) => unknown;

  interface Row {
    "members.former": Former;
    "members.info": Member;
    "nodes.info": Seat & { status: string };
    "nodes.replacement": { operators: string[] };
    "nodes.vacant_seats": Seat & { node?: Seat };
    proposals_info: { proposer_id: string };
    "service.config": { recovery_threshold: number };
    "service.threshold_behind": number;
    "service.info": { status: string };
  }

  type Get = <T extends keyof Row>(table: T, key?: string) => Row[T] | undefined;
  type Edit = <T extends keyof Row>(
    table: T,
    key: string | undefined,
    change: (row: Row[T]) => Partial<Row[T]>,
  ) => void;
  type Rows = <T extends keyof Row>(table: T) => (Row[T] & { id: string })[];
}
