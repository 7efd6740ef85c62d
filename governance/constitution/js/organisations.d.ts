// The rows and the functions of the node that organisations.js uses, for the type checker.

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
    crypto: { isValidX509CertBundle(pem: string): boolean };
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

  interface Row {
    "members.info": Member;
    "nodes.info": Seat & { status: string };
    "nodes.replacement": { operators: string[] };
    "nodes.vacant_seats": Seat;
    "service.info": { status: string };
  }

  type Get = <T extends keyof Row>(table: T, key?: string) => Row[T] | undefined;
  type Rows = <T extends keyof Row>(table: T) => (Row[T] & { id: string })[];
}
