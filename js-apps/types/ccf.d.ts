// Types of the globals `ccf` and `snp_attestation`, and of an endpoint's request and response.

declare namespace ccf {
  /** `C` is the caller that the endpoint's `authn_policies` admit. */
  interface Request<C extends Caller | null = Caller | null> {
    method: string;
    path: string;
    /** The endpoint's path as app.json has it, with /app before it. */
    route: string;
    /** Path and query. */
    url: string;
    query: string;
    /** The query as it was sent, if that differs. */
    rawQuery?: string;
    searchParams: concordat.SearchParams;
    /** The parameters of the path, not decoded. */
    params: Record<string, string>;
    /** The names are in lower case. */
    headers: Record<string, string | undefined>;
    hostname: string | null;
    body: { text(): string; json(): any; arrayBuffer(): ArrayBuffer };
    caller: C;
  }

  interface Response {
    /** 200 if left out. Writes count only with a 2xx. */
    statusCode?: number;
    headers?: Record<string, string>;
    /** A text and bytes are sent as they are, anything else as JSON. */
    body?: unknown;
  }

  type Caller =
    | CertCaller
    | OrgCaller
    | AnyCertCaller
    | CoseCaller
    | JwtCaller
    | AllOfCaller
    | { policy: "no_auth" | "scheduler" };

  interface CertCaller {
    policy: "user_cert" | "member_cert";
    /** The SHA-256 of the certificate. */
    id: string;
    /** Outlasts the renewal of a user's certificate, so store this and not `id`. */
    account: string;
    /** What members have stored about the caller. */
    data: any;
    cert: string;
  }

  interface OrgCaller {
    policy: "org_cert";
    /** The name under which members voted for the certificate's authority. */
    organisation: string;
    /** As "CN=pay1,O=North". Any organisation can issue any subject. */
    subject: string;
    /** Of this subject in this organisation. It outlasts certificates, keys and roots. */
    account: string;
    /** The SHA-256 of the certificate. */
    id: string;
    cert: string;
  }

  interface AnyCertCaller {
    policy: "any_cert";
    account: string;
    cert: string;
  }

  interface CoseCaller extends Omit<CertCaller, "policy"> {
    policy: "user_cose_sign1";
    cose: { content: ArrayBuffer };
  }

  interface JwtCaller {
    policy: "jwt";
    /** A token without `sub` has none. */
    account?: string;
    jwt: { keyIssuer: string; header: any; payload: any };
  }

  interface AllOfCaller {
    policy: string[];
    account?: string;
    user_cert?: CertCaller;
    member_cert?: CertCaller;
    org_cert?: OrgCaller;
    /** These two are those of `org_cert`. */
    organisation?: string;
    subject?: string;
    any_cert?: AnyCertCaller;
    user_cose_sign1?: CoseCaller;
    jwt?: JwtCaller;
  }

  interface Table {
    has(key: ArrayBuffer): boolean;
    get(key: ArrayBuffer): ArrayBuffer | undefined;
    set(key: ArrayBuffer, value: ArrayBuffer): Table;
    delete(key: ArrayBuffer): void;
    clear(): void;
    readonly size: number;
    forEach(visit: (value: ArrayBuffer, key: ArrayBuffer, table: Table) => void): void;
    getVersionOfPreviousWrite(key: ArrayBuffer): number | undefined;
  }

  /** A table is encrypted on the ledger, unless its name begins with "public:". */
  const kv: Readonly<Record<string, Table>>;

  function strToBuf(text: string): ArrayBuffer;
  function bufToStr(bytes: ArrayBuffer): string;
  function jsonCompatibleToBuf(value: unknown): ArrayBuffer;
  function bufToJsonCompatible(bytes: ArrayBuffer): any;
  function pemToId(certificate: string): string;
  function tcbHexToPolicy(cpuid: string, tcb: string): Record<string, number | string>;
  function enableUntrustedDateTime(enable: boolean): boolean;
  function enableMetricsLogging(enable: boolean): boolean;

  namespace rpc {
    /** Makes the writes count, or not, whatever the status. */
    function setApplyWrites(apply: boolean): void;
    /** Binds 32 bytes to the transaction's receipt. */
    function setClaimsDigest(digest: ArrayBuffer): void;
  }

  namespace consensus {
    type Status = "Unknown" | "Pending" | "Committed" | "Invalid";

    function getLastCommittedTxId(): { view: number; seqno: number };
    function getStatusForTxId(view: number, seqno: number): Status;
    function getViewForSeqno(seqno: number): number | null;
  }

  interface Receipt {
    signature: string;
    cert: string;
    node_id: string;
    is_signature_transaction: boolean;
    leaf_components?: { write_set_digest: string; commit_evidence: string; claims_digest?: string };
    proof?: ({ left: string } | { right: string })[];
    root_hex?: string;
    service_endorsements?: string[];
    ca_endorsement?: string;
  }

  interface HistoricalState {
    transactionId: string;
    receipt: Receipt;
    /** What this transaction wrote, and nothing else. */
    kv: Readonly<Record<string, Omit<Table, "set" | "delete" | "clear">>>;
  }

  /** Only for endpoints of mode "historical". */
  const historicalState: HistoricalState | undefined;

  namespace historical {
    /** Returns null while the node reads them: respond with 202 and retry-after. */
    function getStateRange(
      handle: number,
      first: number,
      last: number,
      keepSeconds: number,
    ): HistoricalState[] | null;
    function dropCachedStates(handle: number): boolean;
  }

  namespace gov {
    function validateConstitution(source: string): true;
  }

  /** Keys and certificates in texts are PEM. */
  namespace crypto {
    type Hash = "SHA-256" | "SHA-384" | "SHA-512";
    type Signing<H extends Hash> =
      | { name: "ECDSA"; hash: H }
      | { name: "RSA-PSS"; hash: H; saltLength?: number }
      | { name: "EdDSA" };
    type Wrapping =
      | { name: "RSA-OAEP"; label?: ArrayBuffer }
      | { name: "AES-KWP" }
      | { name: "RSA-OAEP-AES-KWP"; aesKeySize: 128 | 192 | 256; label?: ArrayBuffer };
    type KeyPair = { privateKey: string; publicKey: string };
    type Jwk = { kty: string; [member: string]: unknown };

    function digest(algorithm: "SHA-256", data: ArrayBuffer): ArrayBuffer;
    function sign(algorithm: Signing<Hash>, key: string, data: ArrayBuffer): ArrayBuffer;
    function sign(
      algorithm: { name: "HMAC"; hash: Hash },
      key: string | ArrayBuffer | ArrayBufferView,
      data: ArrayBuffer,
    ): ArrayBuffer;
    function verifySignature(
      algorithm: Signing<"SHA-256">,
      key: string,
      signature: ArrayBuffer,
      data: ArrayBuffer,
    ): boolean;

    function generateAesKey(bits: 128 | 192 | 256): ArrayBuffer;
    function generateRsaKeyPair(bits: number, exponent?: number): KeyPair;
    function generateEcdsaKeyPair(curve: "secp256r1" | "secp384r1"): KeyPair;
    function generateEddsaKeyPair(curve: "curve25519" | "x25519"): KeyPair;
    function wrapKey(key: ArrayBuffer, by: ArrayBuffer, algorithm: Wrapping): ArrayBuffer;
    function unwrapKey(key: ArrayBuffer, by: ArrayBuffer, algorithm: Wrapping): ArrayBuffer;

    function isValidX509CertBundle(certificates: string): boolean;
    function isValidX509CertChain(chain: string, trusted: string): boolean;
    function isValidX509RootCACert(certificate: string): boolean;

    function pemToJwk(key: string, kid?: string): Jwk;
    function pubPemToJwk(key: string, kid?: string): Jwk;
    function rsaPemToJwk(key: string, kid?: string): Jwk;
    function pubRsaPemToJwk(key: string, kid?: string): Jwk;
    function eddsaPemToJwk(key: string, kid?: string): Jwk;
    function pubEddsaPemToJwk(key: string, kid?: string): Jwk;
    function jwkToPem(key: Jwk): string;
    function pubJwkToPem(key: Jwk): string;
    function rsaJwkToPem(key: Jwk): string;
    function pubRsaJwkToPem(key: Jwk): string;
    function eddsaJwkToPem(key: Jwk): string;
    function pubEddsaJwkToPem(key: Jwk): string;
  }
}

declare namespace snp_attestation {
  /** Throws a RangeError unless the evidence is valid. `attestation` has the report's fields. */
  function verifySnpAttestation(
    evidence: ArrayBuffer,
    endorsements: ArrayBuffer,
    uvmEndorsements?: ArrayBuffer,
    endorsedTcb?: string,
  ): {
    attestation: { measurement: ArrayBuffer; report_data: ArrayBuffer; [field: string]: any };
    uvm_endorsements?: { did: string; feed: string; svn: string };
  };
}
