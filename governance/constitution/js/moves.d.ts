// The tables that moves.js uses, for the type checker.

interface MovesRow {
  from: string;
  address: string;
  peer_address: string;
}

interface MovesInterface {
  bind_address: string;
  published_address?: string;
}

interface MovesNode {
  status: string;
  operator?: string;
  node_to_node_interface?: MovesInterface;
  rpc_interfaces?: Record<string, MovesInterface>;
}

/** A table whose values are rows of a type, in JSON. */
interface MovesTable<Row> {
  rowType?: Row;
  get(key: ArrayBuffer): ArrayBuffer | undefined;
  set(key: ArrayBuffer, value: ArrayBuffer): void;
  delete(key: ArrayBuffer): void;
  forEach(visit: (value: ArrayBuffer, key: ArrayBuffer) => void): void;
}

interface MovesHost {
  kv: {
    "public:ccf.gov.nodes.info": MovesTable<MovesNode>;
    "public:ccf.gov.nodes.moves": MovesTable<MovesRow>;
    "public:ccf.gov.nodes.replacement": MovesTable<{ operators: string[] }>;
    "public:ccf.gov.nodes.vacant_seats": MovesTable<{ node?: MovesNode }>;
  };
  bufToJsonCompatible<Row>(text: ArrayBuffer): Row;
  jsonCompatibleToBuf(value: unknown): ArrayBuffer;
}
