// The service remembers who left, and refuses their keys from then on (beyond CCF). A service in
// which no member ever had a record remembers nobody, so CCF's actions do there what they do in CCF.
// This file needs only the names that files written for CCF use, so it can follow any
// constitution: `concordat gov constitution --upgrade` adds it to that of a service.
/// <reference path="names.d.ts" />
/// <reference path="organisations.d.ts" />
/* global actions, Action, getSingletonKvKey */
{
  const NAME = /^[A-Za-z0-9][\w.-]{0,39}$/;
  const ID = /^[0-9a-f]{64}$/;
  const TIME = /^\d{4}-\d\d-\d\d[\d:.TZ +-]{0,30}$/;

  const host = () => /** @type {Organisations.Host} */ (/** @type {unknown} */ (ccf));
  /** @type {(name: string) => Organisations.Table} */
  const table = (name) => host().kv[`public:ccf.gov.${name}`];
  /** @type {(id: unknown) => string} */
  const plain = (id) => String(id).replace(/[\s:]/g, "").toLowerCase();

  /** @type {(name: string, key?: string) => string | undefined} */
  const getText = (name, key) => {
    const row = table(name).get(key === undefined ? getSingletonKvKey() : ccf.strToBuf(key));
    return row === undefined ? undefined : ccf.bufToStr(row);
  };

  /** @type {Organisations.Get} */
  const get = (name, key) => JSON.parse(getText(name, key) ?? "null") ?? undefined;

  /** @type {(name: string) => string[]} */
  const keysOf = (name) => {
    /** @type {string[]} */
    const keys = [];
    table(name).forEach((_, key) => keys.push(ccf.bufToStr(key)));
    return keys.sort();
  };

  /** @type {(id: string, row: Organisations.Former) => void} */
  const putFormer = (id, row) => table("members.former").set(ccf.strToBuf(id), ccf.strToBuf(JSON.stringify(row)));

  /** @type {() => [string, Organisations.Former][]} */
  const listFormer = () =>
    keysOf("members.former").map((id) => [id, /** @type {Organisations.Former} */ (get("members.former", id))]);

  // ---- keys, in whichever certificate or encoding -----------------------------

  const [INTEGER, BIT_STRING, SEQUENCE] = [0x02, 0x03, 0x30];

  /**
   * The DER elements that follow each other in some bytes.
   * @type {(der?: Uint8Array) => { tag: number, body: Uint8Array }[]}
   */
  const elements = (der = new Uint8Array()) => {
    const found = [];
    for (let at = 0; at + 2 <= der.length; ) {
      const [tag = 0, first = 0] = der.subarray(at, at + 2);
      const start = at + 2 + (first < 0x80 ? 0 : first - 0x80);
      const size = first < 0x80 ? first : der.subarray(at + 2, start).reduce((n, byte) => 256 * n + byte, 0);
      at = start + size;
      found.push({ tag, body: der.subarray(start, at) });
    }
    return found;
  };

  /**
   * The bytes of a BIT STRING as nodes read a key: without the unused bits that its first byte counts.
   * @type {(body: Uint8Array) => Uint8Array}
   */
  const rightAlign = (body) => {
    const [unused = 0] = body;
    const bits = body.subarray(1);
    return bits.map((byte, i) => (((bits[i - 1] ?? 0) << 8) | byte) >> unused);
  };

  /**
   * The modulus of an RSA key, or the point of any other, in a certificate (RFC 5280, 4.1), a
   * SubjectPublicKeyInfo or the form of PKCS #1.
   * @type {(label: string, der: Uint8Array) => Uint8Array | undefined}
   */
  const keyBytes = (label, der) => {
    let fields = elements(elements(der)[0]?.body);
    if (label === "CERTIFICATE") {
      // The key follows the algorithm, the issuer, the validity and the subject.
      fields = elements(elements(fields[0]?.body).filter(({ tag }) => tag === SEQUENCE)[4]?.body);
    }
    if (fields[1]?.tag === BIT_STRING) {
      const bits = rightAlign(fields[1].body);
      fields = bits[0] === SEQUENCE && bits.length > 64 ? elements(elements(bits)[0]?.body) : [];
      if (fields[0]?.tag !== INTEGER) {
        return bits;
      }
    }
    const modulus = fields[0]?.body;
    return modulus?.subarray(modulus.findIndex((byte) => byte !== 0));
  };

  /** @type {(bytes: Uint8Array) => string} */
  const sha256 = (bytes) =>
    Array.from(new Uint8Array(host().crypto.digest("SHA-256", bytes.slice().buffer)), (byte) =>
      byte.toString(16).padStart(2, "0"),
    ).join("");

  // The label and the body of a block. Nodes skip lines such as "Name: value" between the two.
  const PEM_BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----[ \t\r]*(?:\n[^:\n]*:[^\n]*)*([^-]*)/g;

  /**
   * The ids of all certificates in a text, and the digests of all keys. Go has the same in
   * organisation.KeyDigests.
   * @type {(text: unknown) => string[]}
   */
  const digestsOf = (text) =>
    [...String(text).matchAll(PEM_BLOCK)].flatMap(([, label = "", body = ""]) => {
      const digits = body.replace(/[^A-Za-z0-9+/]/g, "");
      const decoder = /** @type {Organisations.Decoder} */ (/** @type {unknown} */ (Uint8Array));
      const der = decoder.fromBase64(digits.length % 4 === 1 ? digits.slice(0, -1) : digits);
      const isCertificate = label.endsWith("CERTIFICATE");
      const key = keyBytes(isCertificate ? "CERTIFICATE" : label, der);
      return [...(isCertificate ? [sha256(der)] : []), ...(key?.length ? [sha256(key)] : [])];
    });

  /**
   * What each digest of an organisation's keys stands for.
   * @type {(keys: Organisations.Keys) => Record<string, string>}
   */
  const kindsOf = ({ cert, encryption_pub_key, operator_id, operator_cert }) => {
    const operator = typeof operator_id === "string" && ID.test(operator_id) ? [operator_id] : [];
    return Object.fromEntries([
      ...[...operator, ...digestsOf(operator_cert)].map((digest) => [digest, "operator"]),
      ...digestsOf(encryption_pub_key).map((digest) => [digest, "recovery"]),
      ...digestsOf(cert).map((digest) => [digest, "member"]),
    ]);
  };

  /** @type {(id: string) => Organisations.Keys} */
  const keysOfMember = (id) => {
    const { name, operator_id, operator_cert } = get("members.info", id)?.member_data ?? {};
    const encryption_pub_key = getText("members.encryption_public_keys", id);
    return { name, cert: getText("members.certs", id), encryption_pub_key, operator_id, operator_cert };
  };

  // ---- remembering --------------------------------------------------------------

  /** @type {(keys: Organisations.Keys) => boolean} */
  const isRecord = ({ name, operator_id: id }) =>
    typeof name === "string" && NAME.test(name) && typeof id === "string" && (id === "" || ID.test(id));

  const keepsRecords = () =>
    table("members.former").size > 0 || keysOf("members.info").some((id) => isRecord(keysOfMember(id)));

  /**
   * One who leaves a second time keeps the keys of the first time too.
   * @type {(id: string, keys: Organisations.Keys, event: Organisations.Departure) => void}
   */
  const remember = (id, keys, event) => {
    const { name, operator_id, cert } = keys;
    putFormer(id, {
      name: typeof name === "string" && NAME.test(name) ? name : undefined,
      operator_id: isRecord(keys) ? String(operator_id) : undefined,
      cert: String(cert),
      ...event,
      revoked: { ...get("members.former", id)?.revoked, ...kindsOf(keys) },
    });
  };

  /**
   * Gives an action a first step, and keeps all else that a constitution has put into it.
   * @type {(name: string, first: (args: Record<string, unknown>, proposalId: string) => void) => void}
   */
  const precede = (name, first) => {
    const original = actions.get(name);
    if (original === undefined) {
      return;
    }
    /** @type {Action["apply"]} */
    const apply = (args, proposalId) => {
      first(args ?? {}, proposalId);
      original.apply(args, proposalId);
    };
    actions.set(name, Object.assign(Object.create(original), { apply }));
  };

  // The actions of organisations.js and rotation.js end in this one, and then add their reason.
  precede("remove_member", ({ member_id }, proposal_id) => {
    const id = plain(member_id);
    if (getText("members.info", id) !== undefined && keepsRecords()) {
      const left = new Date().toISOString().replace(/\.\d+Z$/, "Z");
      remember(id, keysOfMember(id), { why: "removed", left, proposal_id });
    }
  });

  /** @type {Action["validate"]} */
  const checkFormerMember = (args = {}) => {
    const optional = ["name", "encryption_pub_key", "operator_id", "operator_cert"];
    for (const [field, value] of Object.entries(args)) {
      if (![...optional, "cert", "why", "left"].includes(field)) {
        throw new Error(`there is no argument ${field}`);
      }
      if (typeof value !== "string") {
        throw new Error(`${field} must be a string`);
      }
    }
    if (typeof args.cert !== "string" || digestsOf(args.cert).length !== 2 || !host().crypto.isValidX509CertBundle(args.cert)) {
      throw new Error("cert must be one certificate in PEM format");
    }
    if (!["expelled", "replaced", "removed"].includes(String(args.why))) {
      throw new Error("why must be expelled, replaced or removed");
    }
    if (!TIME.test(String(args.left))) {
      throw new Error("left must be a time such as 2026-05-03T12:00:00Z");
    }
  };

  actions.set(
    "record_former_member",
    new Action(checkFormerMember, (args = {}, proposal_id) => {
      const id = host().pemToId(String(args.cert));
      if (getText("members.info", id) !== undefined) {
        throw new Error(`${id} is a member: expel it, and the service remembers it`);
      }
      if (getText("members.former", id) === undefined) {
        remember(id, args, { why: String(args.why), left: String(args.left), proposal_id });
      }
    }),
  );

  // ---- refusing -----------------------------------------------------------------

  /**
   * A key that members have let in again is in force, and so no longer refused.
   * @type {(digest: string) => boolean}
   */
  const isInForce = (digest) => keysOf("members.info").some((id) => digest in kindsOf(keysOfMember(id)));

  /** @type {(findDigests: () => string[], proposalId: string) => void} */
  const refuseRevoked = (findDigests, proposalId) => {
    const former = listFormer().filter(([, row]) => row.allowed_by !== proposalId);
    for (const digest of former.length > 0 ? findDigests() : []) {
      const found = former.find(([, row]) => digest in row.revoked);
      if (found !== undefined && !isInForce(digest)) {
        const [id, { name = id, revoked, left, why }] = found;
        throw new Error(
          `the ${revoked[digest]} key of ${name} was revoked on ${left.slice(0, 10)} (${why}): ask for new keys, ` +
            `or begin the proposal with allow_revoked_keys for ${name}, as \`concordat gov admit --allow-revoked\` does`,
        );
      }
    }
  };

  /**
   * Of those who left before this file came, the tables have only the last request.
   * @type {(cert: unknown) => void}
   */
  const refuseUnrecorded = (cert) => {
    /** @type {(id: string) => boolean} */
    const hasLeft = (id) =>
      table("cose_history").has(ccf.strToBuf(id)) && (getText("members.info", id) ?? getText("members.former", id)) === undefined;
    const id = digestsOf(cert).find(hasLeft);
    if (id !== undefined && keepsRecords()) {
      throw new Error(`${id} is a former member, whose keys are revoked: ask for new keys, or run \`concordat gov record --former\` to learn why it left`);
    }
  };

  /** @type {(data: unknown) => string[]} */
  const digestsOfOperator = (data) => {
    const { operator_id, operator_cert } = /** @type {Organisations.Keys} */ (data ?? {});
    return Object.keys(kindsOf({ operator_id, operator_cert }));
  };

  /** @type {(id: unknown) => boolean} */
  const isRuled = (id) => get("nodes.replacement")?.operators.includes(plain(id)) === true;

  precede("set_member", ({ cert, encryption_pub_key, member_data }, proposalId) => {
    refuseRevoked(() => [...digestsOf(cert), ...digestsOf(encryption_pub_key), ...digestsOfOperator(member_data)], proposalId);
    refuseUnrecorded(cert);
  });

  precede("set_member_data", ({ member_data }, proposalId) => refuseRevoked(() => digestsOfOperator(member_data), proposalId));

  for (const name of ["set_user", "renew_user"]) {
    precede(name, ({ cert }, proposalId) => {
      const digests = digestsOf(cert);
      if (getText("users.certs", digests[0] ?? "") === undefined) {
        refuseRevoked(() => digests, proposalId);
        refuseUnrecorded(cert);
      }
    });
  }

  precede("set_node_replacement", ({ operators }, proposalId) =>
    refuseRevoked(() => (Array.isArray(operators) ? operators.filter((id) => !isRuled(id)).map(plain) : []), proposalId),
  );

  precede("transition_node_to_trusted", ({ node_id }, proposalId) =>
    refuseRevoked(() => {
      const { status, operator } = get("nodes.info", plain(node_id)) ?? {};
      return status === "Pending" && operator && !isRuled(operator) ? [operator] : [];
    }, proposalId),
  );

  // It holds for the later actions of its own proposal, and for no other proposal.
  actions.set(
    "allow_revoked_keys",
    new Action(
      ({ organisation, ...others } = {}) => {
        for (const name of Object.keys(others)) {
          throw new Error(`there is no argument ${name}`);
        }
        if (typeof organisation !== "string") {
          throw new Error("organisation must be the name or the id of a former member");
        }
      },
      ({ organisation } = {}, proposalId) => {
        const wanted = plain(organisation);
        const found = listFormer().filter(([id, { name }]) => id === wanted || name?.toLowerCase() === wanted);
        if (found.length === 0) {
          throw new Error(`there is no former member ${organisation}: \`concordat gov members\` lists them`);
        }
        found.forEach(([id, row]) => putFormer(id, { ...row, allowed_by: proposalId }));
      },
    ),
  );
}
