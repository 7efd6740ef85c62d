// What members can decide, by name. An action has two halves: validate(args)
// throws when a proposal may not even be made, apply(args, proposalId) changes
// the tables of the service.
//
// Files that follow this one can add actions. They may use what is outside the
// block below: those names are the ones that files written for CCF use. Nothing
// else is declared, so that they can call their own helpers as they like.
class Action {
  constructor(validate, apply) {
    this.validate = validate;
    this.apply = apply;
  }
}

const actions = new Map();

// The key of tables that have a single row, and the value of set members.
function getSingletonKvKey() {
  return new ArrayBuffer(8);
}

// After a change of the rules, what was proposed under the old ones is void.
function invalidateOtherOpenProposals(proposalId) {
  const proposals = ccf.kv["public:ccf.gov.proposals_info"];
  proposals.forEach((row, key) => {
    const info = ccf.bufToJsonCompatible(row);
    if (info.state === "Open" && ccf.bufToStr(key) !== proposalId) {
      info.state = "Dropped";
      proposals.set(key, ccf.jsonCompatibleToBuf(info));
    }
  });
}

// Active members that hold an encryption key, and so a share of the recovery key.
function getActiveRecoveryMembersCount() {
  const members = ccf.kv["public:ccf.gov.members.info"];
  let count = 0;
  ccf.kv["public:ccf.gov.members.encryption_public_keys"].forEach((_, key) => {
    const row = members.get(key);
    if (row === undefined) {
      throw new Error(`Recovery member ${ccf.bufToStr(key)} has no information`);
    }
    count += ccf.bufToJsonCompatible(row).status === "Active" ? 1 : 0;
  });
  return count;
}

// ---- checks: `field` is what the message calls the value -------------------

function checkType(value, type, field) {
  const wanted = type.replace(/\?$/, "");
  if (wanted !== type && (value === null || value === undefined)) {
    return;
  }
  if (wanted === "array") {
    if (!Array.isArray(value)) {
      throw new Error(`${field} must be an array`);
    }
  } else if (wanted === "integer") {
    if (!Number.isInteger(value)) {
      throw new Error(`${field} must be an integer`);
    }
  } else if (typeof value !== wanted) {
    throw new Error(`${field} must be of type ${wanted} but is ${typeof value}`);
  }
}

function checkEnum(value, members, field) {
  if (!members.includes(value)) {
    throw new Error(`${field} must be one of ${members}`);
  }
}

function checkBounds(value, low, high, field) {
  if (low !== null && value < low) {
    throw new Error(`${field} must be greater than ${low}`);
  }
  if (high !== null && value > high) {
    throw new Error(`${field} must be lower than ${high}`);
  }
}

function checkArrayLength(value, min, max, field) {
  checkType(value, "array", field);
  if (min !== null && value.length < min) {
    throw new Error(`${field} must be an array of minimum ${min} elements`);
  }
  if (max !== null && value.length > max) {
    throw new Error(`${field} must be an array of maximum ${max} elements`);
  }
}

function checkNone(args) {
  if (args !== null && args !== undefined) {
    throw new Error(`Proposal does not accept any argument, found "${args}"`);
  }
}

function checkEntityId(value, field) {
  const digits = 64; // of a SHA-256 digest
  checkType(value, "string", field);
  if (value.length !== digits) {
    throw new Error(`${field} must contain exactly ${digits} characters`);
  }
  if (!/^[0-9a-fA-F]+$/.test(value)) {
    throw new Error(`${field} contains non-hexadecimal character`);
  }
}

function hexStrToBuf(hex) {
  const bytes = [];
  for (let i = 0; i < hex.length; i += 2) {
    const octet = hex.slice(i, i + 2);
    if (octet.length !== 2) {
      throw new Error("Hex string invalid: length must be multiple of 2");
    }
    if (!/^[0-9a-fA-F]{2}$/.test(octet)) {
      throw new Error(`Hex string invalid: Non-hex character ${octet}`);
    }
    bytes.push(parseInt(octet, 16));
  }
  return new Uint8Array(bytes).buffer;
}

function checkX509CertBundle(value, field) {
  if (!ccf.crypto.isValidX509CertBundle(value)) {
    throw new Error(`${field} must be a valid X509 certificate (bundle) in PEM format`);
  }
}

// One good key is enough: issuers publish keys of new kinds, and for encryption, beside it.
// A weak RSA key or a repeated kid among the others refuses the set.
// Returns what is wrong with each key, undefined for a good one.
function checkJwks(jwks, field) {
  const MIN_RSA_BITS = 2048;
  const bytesOf = (base64) => {
    const text = base64.replaceAll("-", "+").replaceAll("_", "/").replace(/[^A-Za-z0-9+/]/g, "");
    return Uint8Array.fromBase64(text.length % 4 === 1 ? text.slice(0, -1) : text);
  };
  // Where the content of the DER element at an offset starts and ends.
  const elementAt = (der, at) => {
    const isShort = der[at + 1] < 0x80;
    const start = at + 2 + (isShort ? 0 : der[at + 1] - 0x80);
    const size = isShort ? der[at + 1] : der.subarray(at + 2, start).reduce((n, byte) => 256 * n + byte, 0);
    return { start, end: start + size };
  };
  // The key of a certificate that the host has found valid (RFC 5280, 4.1). Nodes and auditors
  // of all releases must agree, and their ccf.crypto describes only keys without a certificate.
  const certifiedKey = (der) => {
    let at = elementAt(der, elementAt(der, 0).start).start;
    const fieldsBefore = der[at] === 0xa0 ? 6 : 5; // the version is optional
    for (let i = 0; i < fieldsBefore; i++) {
      at = elementAt(der, at).end;
    }
    return `-----BEGIN PUBLIC KEY-----\n${der.subarray(at, elementAt(der, at).end).toBase64()}\n-----END PUBLIC KEY-----\n`;
  };
  // The RSA moduli of a key in hexadecimal: n, and that of its certificate.
  const moduli = (jwk) => {
    const found = typeof jwk.n === "string" && jwk.e ? [jwk.n] : [];
    if (jwk.x5c) {
      const key = certifiedKey(bytesOf(jwk.x5c[0]));
      try {
        found.push(ccf.crypto.pubRsaPemToJwk(key).n);
      } catch {
        // It is no RSA key.
      }
    }
    return found.map((n) => bytesOf(n).toHex());
  };
  const check = (jwk, field) => {
    checkType(jwk.kid, "string", `${field}.kid`);
    checkType(jwk.kty, "string", `${field}.kty`);
    if (jwk.x5c) {
      checkArrayLength(jwk.x5c, 1, null, `${field}.x5c`);
      jwk.x5c.forEach((der, i) => {
        checkType(der, "string", `${field}.x5c[${i}]`);
        checkX509CertBundle(`-----BEGIN CERTIFICATE-----\n${der}\n-----END CERTIFICATE-----`, `${field}.x5c[${i}]`);
      });
    } else if (jwk.n && jwk.e) {
      checkType(jwk.n, "string", `${field}.n`);
      checkType(jwk.e, "string", `${field}.e`);
    } else if (jwk.x && jwk.y) {
      checkType(jwk.x, "string", `${field}.x`);
      checkType(jwk.y, "string", `${field}.y`);
      checkType(jwk.crv, "string", `${field}.crv`);
    } else {
      throw new Error("JWK must contain either x5c, or n/e for RSA key type, or x/y/crv for EC key type");
    }
    if ((jwk.use ?? "sig") !== "sig" || (jwk.key_ops && !jwk.key_ops.includes("verify"))) {
      throw new Error(`${field} is not a key that verifies signatures`);
    }
    const rsa = moduli(jwk).length > 0;
    if (rsa ? jwk.kty !== "RSA" : jwk.kty === "RSA" || (!jwk.x5c && jwk.kty !== "EC")) {
      throw new Error(`${field}.kty does not fit the key`);
    }
    const curves = { "P-256": /^ES256$/, "P-384": /^ES384$/, "P-521": /^ES512$/ };
    const algorithms = { RSA: /^[RP]S(256|384|512)$/, EC: curves[jwk.crv] ?? /^ES/ };
    if (jwk.alg !== undefined && algorithms[jwk.kty]?.test?.(jwk.alg) === false) {
      throw new Error(`${field}.alg does not fit the key`);
    }
  };
  const fault = (jwk, i) => {
    try {
      return check(jwk, `${field}.keys[${i}]`);
    } catch (error) {
      return error;
    }
  };
  checkType(jwks, "object", field);
  checkType(jwks.keys, "array", `${field}.keys`);
  const faults = jwks.keys.map(fault);
  if (faults.length > 0 && !faults.includes(undefined)) {
    throw faults[0];
  }
  const kids = new Set();
  jwks.keys.forEach((jwk, i) => {
    if (faults[i] !== undefined) {
      return;
    }
    if (moduli(jwk).some((n) => BigInt(`0x0${n}`).toString(2).length < MIN_RSA_BITS)) {
      throw new Error(`${field}.keys[${i}] must have at least ${MIN_RSA_BITS} bits`);
    }
    if (kids.has(jwk.kid)) {
      throw new Error(`${field}.keys[${i}].kid must be unique`);
    }
    kids.add(jwk.kid);
  });
  return faults;
}

// The parts of a URI, undefined where there is none.
function parseUrl(url) {
  const parts = /^(?:([^:/?#]+):)?(?:\/\/([^/?#]*))?([^?#]*)(?:\?([^#]*))?(?:#(.*))?/.exec(url);
  const [, scheme, authority, path, query, fragment] = parts;
  return { scheme, authority, path, query, fragment };
}

{
  // ---- tables ---------------------------------------------------------------

  const ALLOWED = "AllowedToJoin";

  const gov = (name) => ccf.kv[`public:ccf.gov.${name}`];
  const keyOf = (key) => (key === undefined ? getSingletonKvKey() : ccf.strToBuf(key));

  // Integers beyond 2**53 stay as they are written, so that a row that is stored again has them.
  const exact = (_, value, context) => (/^-?\d{16,}$/.test(context?.source) && !Number.isSafeInteger(value) ? JSON.rawJSON(context.source) : value);

  // JSON rows; without a key, the row of a single-row table.
  function get(table, key) {
    const row = gov(table).get(keyOf(key));
    if (row === undefined) {
      return undefined;
    }
    return table.endsWith(".info") ? JSON.parse(ccf.bufToStr(row), exact) : ccf.bufToJsonCompatible(row);
  }

  function put(table, key, value) {
    gov(table).set(keyOf(key), ccf.jsonCompatibleToBuf(value));
  }

  function putText(table, key, text) {
    gov(table).set(keyOf(key), ccf.strToBuf(text));
  }

  function drop(table, key) {
    gov(table).delete(keyOf(key));
  }

  function has(table, key) {
    return gov(table).has(keyOf(key));
  }

  function required(row, complaint) {
    if (row === undefined) {
      throw new Error(complaint);
    }
    return row;
  }

  const serviceConfig = () => required(get("service.config"), "Service configuration could not be found");

  const absent = (value) => value === null || value === undefined;

  // Tools show the digests that name members, users and nodes in either case, with colons
  // between the bytes or blanks around. Tables have them in lower case.
  function id(text) {
    const digits = text.replace(/[\s:]/g, "");
    return /^[0-9a-f]+$/i.test(digits) ? digits.toLowerCase() : text;
  }

  // A date alone is its first second.
  function instant(text) {
    const time = text.trim();
    return /^\d{4}-\d\d-\d\d$/.test(time) ? `${time} 00:00:00` : time;
  }

  const FORMS = { member_id: id, user_id: id, node_id: id, valid_from: instant };

  // Arguments in the form that tables have, however people wrote them: a vote would
  // otherwise be about nobody.
  function formed(args) {
    const written = Object.keys(FORMS).filter((name) => typeof args?.[name] === "string");
    return written.length === 0 ? args : written.reduce((all, name) => ({ ...all, [name]: FORMS[name](all[name]) }), args);
  }

  function define(name, validate, apply) {
    actions.set(name, new Action((args) => validate(formed(args)), (args, proposalId) => apply(formed(args), proposalId)));
  }

  function checkHexBytes(value, bytes, field) {
    checkType(value, "string", field);
    if (value !== value.toLowerCase()) {
      throw new Error(`${field} must be a lowercase hex string: ${value}`);
    }
    if (hexStrToBuf(value).byteLength !== bytes) {
      throw new Error(`${field} must convert to exactly ${bytes} bytes`);
    }
  }

  // Certificates and public keys come with what tools add: text around them, line ends of
  // Windows. They are stored as every reader of the tables knows them. A text that has other
  // blocks too stays as it is: programs could differ on which one is meant.
  function tidy(pem) {
    if (typeof pem !== "string" || (pem.startsWith("-----BEGIN") && !pem.includes("\r") && ccf.crypto.isValidX509CertBundle(pem))) {
      return pem;
    }
    const text = pem.replaceAll("\r\n", "\n");
    const block = /(?:^|\n)-----BEGIN (CERTIFICATE|PUBLIC KEY)-----[ \t]*\n([A-Za-z0-9+/= \t\n]+)\n-----END \1-----[ \t]*(?![^\n])/g;
    const found = [...text.matchAll(block)];
    if (found.length === 0 || found.length !== text.split("-----BEGIN").length - 1) {
      return pem;
    }
    return found.map(([, label, body]) => `-----BEGIN ${label}-----\n${body.trim().replace(/\s+/g, "\n")}\n-----END ${label}-----\n`).join("");
  }

  const checkCerts = (pem, field) => checkX509CertBundle(tidy(pem), field);

  // Nodes of the release before have no test for roots, and accept every certificate.
  function checkRoots(pem, field) {
    for (const cert of `${tidy(pem)}`.match(/-----BEGIN CERTIFICATE-----[^]*?-----END CERTIFICATE-----/g) ?? []) {
      if (ccf.crypto.isValidX509RootCACert?.(cert) === false) {
        throw new Error(`${field} must contain only root certificates: self-signed ones of authorities`);
      }
    }
  }

  // X-Wing, which ccf.crypto does not read: its size and algorithm, and then 1,216 bytes.
  const HYBRID_KEY = /^-----BEGINPUBLICKEY-----MIIE1DANBgsrBgEEAYPmLYHIegOCBMEA([^-]*)-----ENDPUBLICKEY-----$/;

  function checkEncryptionKey(pem, field) {
    checkType(pem, "string", field);
    const hybrid = HYBRID_KEY.exec(tidy(pem).replace(/\s/g, ""));
    if (hybrid !== null) {
      if (hybrid[1].length !== 1624) {
        throw new Error(`${field} is a hybrid key that is damaged or truncated`);
      }
      return;
    }
    if (get("concordat.post_quantum") !== undefined) {
      throw new Error(`${field} must be a hybrid key under the rule set_post_quantum: \`concordat init member --post-quantum\` makes one`);
    }
    try {
      // ccf.crypto does not read the form of PKCS #1, which the service takes too.
      if (!pem.includes("-----BEGIN RSA PUBLIC KEY-----")) {
        ccf.crypto.pubRsaPemToJwk(tidy(pem));
      }
    } catch {
      throw new Error(`${field} must be a public RSA key in PEM format, or a hybrid one`);
    }
  }

  function checkValidity(args) {
    checkType(args.valid_from, "string", "valid_from");
    if (args.validity_period_days !== undefined) {
      checkType(args.validity_period_days, "integer", "validity_period_days");
      checkBounds(args.validity_period_days, 1, null, "validity_period_days");
    }
  }

  // ---- the constitution itself ----------------------------------------------

  define(
    "set_constitution",
    (args) => {
      checkType(args.constitution, "string", "constitution");
      ccf.gov.validateConstitution(args.constitution);
    },
    ({ constitution }, proposalId) => {
      put("constitution", undefined, constitution);
      invalidateOtherOpenProposals(proposalId);
    },
  );

  // ---- members and users ----------------------------------------------------

  define(
    "set_member",
    (args) => {
      checkCerts(args.cert, "cert");
      checkType(args.member_data, "object?", "member_data");
      const role = args.recovery_role;
      if (role !== undefined) {
        checkEnum(role, ["NonParticipant", "Participant", "Owner"], "recovery_role");
        if (absent(args.encryption_pub_key)) {
          throw new Error("Cannot specify a recovery_role value when encryption_pub_key is not specified");
        }
      }
      if (!absent(args.encryption_pub_key)) {
        checkEncryptionKey(args.encryption_pub_key, "encryption_pub_key");
      }
    },
    ({ cert, encryption_pub_key, member_data, recovery_role }) => {
      const pem = tidy(cert);
      const id = ccf.pemToId(pem);
      putText("members.certs", id, pem);
      if (absent(encryption_pub_key)) {
        drop("members.encryption_public_keys", id);
      } else {
        putText("members.encryption_public_keys", id, tidy(encryption_pub_key));
      }
      put("members.info", id, { member_data, recovery_role, status: "Accepted" });
      // The member becomes active by signing this digest of the state.
      const signature = ccf.kv["public:ccf.internal.signatures"].get(getSingletonKvKey());
      const { root } = ccf.bufToJsonCompatible(signature);
      put("members.acks", id, { state_digest: root });
    },
  );

  define(
    "remove_member",
    (args) => checkEntityId(args.member_id, "member_id"),
    ({ member_id }) => {
      const info = get("members.info", member_id);
      if (info === undefined) {
        return; // so that the same removal can be proposed twice
      }
      const holdsShare = info.status === "Active" && has("members.encryption_public_keys", member_id);
      if (holdsShare) {
        const { recovery_threshold } = serviceConfig();
        const left = getActiveRecoveryMembersCount() - 1;
        if (left < recovery_threshold) {
          throw new Error(`Number of active recovery members (${left}) would be less than recovery threshold (${recovery_threshold})`);
        }
      }
      for (const table of ["info", "encryption_public_keys", "certs", "acks"]) {
        drop(`members.${table}`, member_id);
      }
      drop("history", member_id);
      if (holdsShare) {
        // The old shares must open nothing that is written from here on.
        ccf.node.triggerLedgerRekey();
      }
    },
  );

  define(
    "set_member_data",
    (args) => {
      checkEntityId(args.member_id, "member_id");
      checkType(args.member_data, "object", "member_data");
    },
    ({ member_id, member_data }) => {
      const info = required(get("members.info", member_id), `Member ${member_id} does not exist`);
      info.member_data = member_data;
      put("members.info", member_id, info);
    },
  );

  function setUserData(id, user_data) {
    if (absent(user_data)) {
      drop("users.info", id);
    } else {
      put("users.info", id, { user_data });
    }
  }

  define(
    "set_user",
    (args) => {
      checkCerts(args.cert, "cert");
      checkType(args.user_data, "object?", "user_data");
    },
    ({ cert, user_data }) => {
      const pem = tidy(cert);
      const id = ccf.pemToId(pem);
      putText("users.certs", id, pem);
      setUserData(id, user_data);
    },
  );

  define(
    "remove_user",
    (args) => checkEntityId(args.user_id, "user_id"),
    ({ user_id }) => {
      drop("users.certs", user_id);
      drop("users.info", user_id);
    },
  );

  define(
    "set_user_data",
    (args) => {
      checkEntityId(args.user_id, "user_id");
      checkType(args.user_data, "object?", "user_data");
    },
    ({ user_id, user_data }) => setUserData(user_id, user_data),
  );

  // ---- service configuration and recovery -----------------------------------

  const MAX_THRESHOLD = 254;
  const MAX_WINDOW = 10000;

  function checkThresholdChange(now, next) {
    if (next === undefined || next === now) {
      return;
    }
    const { status } = required(get("service.info"), "Service information could not be found");
    if (status === "WaitingForRecoveryShares") {
      throw new Error(`Cannot set recovery threshold if service is ${status}`);
    }
    if (status === "Open") {
      const holders = getActiveRecoveryMembersCount();
      if (next > holders) {
        throw new Error(`Cannot set recovery threshold to ${next}: recovery threshold would be greater than the number of recovery members ${holders}`);
      }
    }
  }

  function checkReconfigurationChange(now, next) {
    const allowed = absent(now) || now === "OneTransaction" ? [now, "TwoTransaction"] : [now];
    if (next !== undefined && !allowed.includes(next)) {
      throw new Error(`Cannot change reconfiguration type from ${now} to ${next}.`);
    }
  }

  function updateServiceConfig(changes) {
    const config = serviceConfig();
    checkReconfigurationChange(config.reconfiguration_type, changes.reconfiguration_type);
    checkThresholdChange(config.recovery_threshold, changes.recovery_threshold);
    const changed = (key) => changes[key] !== undefined && changes[key] !== config[key];
    const reshare = changed("recovery_threshold") || changed("verifiable_shares");
    for (const key of CONFIGURABLE) {
      if (changes[key] !== undefined) {
        config[key] = changes[key];
      }
    }
    put("service.config", undefined, config);
    if (reshare) {
      ccf.node.triggerRecoverySharesRefresh();
    }
  }

  define(
    "set_recovery_threshold",
    (args) => {
      checkType(args.recovery_threshold, "integer", "threshold");
      checkBounds(args.recovery_threshold, 1, MAX_THRESHOLD, "threshold");
    },
    ({ recovery_threshold }) => updateServiceConfig({ recovery_threshold }),
  );

  const CONFIGURABLE = ["reconfiguration_type", "recovery_threshold", "recent_cose_proposals_window_size", "unattended_recovery", "verifiable_shares"];

  define(
    "set_service_configuration",
    (args) => {
      for (const key in args) {
        if (!CONFIGURABLE.includes(key)) {
          throw new Error(`Cannot change ${key} via set_service_configuration.`);
        }
      }
      checkType(args.reconfiguration_type, "string?", "reconfiguration type");
      checkType(args.recovery_threshold, "integer?", "recovery threshold");
      checkBounds(args.recovery_threshold, 1, MAX_THRESHOLD, "recovery threshold");
      checkType(args.recent_cose_proposals_window_size, "integer?", "recent cose proposals window size");
      checkBounds(args.recent_cose_proposals_window_size, 1, MAX_WINDOW, "recent cose proposals window size");
      checkType(args.unattended_recovery, "boolean?", "unattended recovery");
      checkType(args.verifiable_shares, "boolean?", "verifiable shares");
    },
    (args) => updateServiceConfig(args),
  );

  define("trigger_recovery_shares_refresh", checkNone, () => ccf.node.triggerRecoverySharesRefresh());
  define("trigger_ledger_rekey", checkNone, () => ccf.node.triggerLedgerRekey());
  define("trigger_ledger_chunk", () => {}, () => ccf.node.triggerLedgerChunk());
  define("trigger_snapshot", () => {}, () => ccf.node.triggerSnapshot());

  define(
    "transition_service_to_open",
    (args) => {
      checkType(args.next_service_identity, "string", "next service identity (PEM certificate)");
      checkCerts(args.next_service_identity, "next_service_identity");
      if (args.previous_service_identity !== undefined) {
        checkType(args.previous_service_identity, "string?", "previous service identity (PEM certificate)");
        checkCerts(args.previous_service_identity, "previous_service_identity");
      }
    },
    ({ previous_service_identity, next_service_identity }) => {
      const { status } = required(get("service.info"), "Service information could not be found");
      if (status === "Recovering" && (previous_service_identity === undefined || next_service_identity === undefined)) {
        throw new Error("Opening a recovering network requires both, the previous and the next service identity");
      }
      const previous = previous_service_identity === undefined ? undefined : ccf.strToBuf(tidy(previous_service_identity));
      ccf.node.transitionServiceToOpen(previous, ccf.strToBuf(tidy(next_service_identity)));
    },
  );

  define(
    "assert_service_identity",
    (args) => {
      checkCerts(args.service_identity, "service_identity");
      const { cert } = required(get("service.info"), "Service information could not be found");
      if (cert.trim() !== `${tidy(args.service_identity)}`.trim()) {
        throw new Error("Service identity certificate mismatch");
      }
    },
    () => {},
  );

  // ---- JavaScript applications ----------------------------------------------

  function checkPolicies(policies, field) {
    checkType(policies, "array", field);
    policies.forEach((policy, i) => {
      if (typeof policy === "string") {
        return;
      }
      if (typeof policy !== "object") {
        throw new Error(`${field}[${i}] must be of type string or object but is ${typeof policy}`);
      }
      const all = policy.all_of;
      checkType(all, "array", `${field}[${i}].all_of`);
      all.forEach((name, j) => checkType(name, "string", `${field}[${i}].all_of[${j}]`));
    });
  }

  function checkOperation(op, modules, field) {
    checkType(op, "object", field);
    checkType(op.js_module, "string", `${field}.js_module`);
    checkType(op.js_function, "string", `${field}.js_function`);
    checkEnum(op.mode, ["readwrite", "readonly", "historical"], `${field}.mode`);
    if (op.forwarding_required !== undefined) {
      checkEnum(op.forwarding_required, ["sometimes", "always", "never"], `${field}.forwarding_required`);
    }
    if (op.redirection_strategy !== undefined) {
      checkEnum(op.redirection_strategy, ["none", "to_primary", "to_backup"], `${field}.redirection_strategy`);
    }
    checkType(op.openapi, "object?", `${field}.openapi`);
    checkType(op.openapi_hidden, "boolean?", `${field}.openapi_hidden`);
    checkPolicies(op.authn_policies, `${field}.authn_policies`);
    if (!modules.some(({ name }) => name === op.js_module)) {
      throw new Error(`module '${op.js_module}' not found in bundle`);
    }
  }

  function checkBundle(bundle) {
    checkType(bundle, "object", "bundle");
    checkType(bundle.modules, "array", "bundle.modules");
    bundle.modules.forEach((module, i) => {
      checkType(module, "object", `bundle.modules[${i}]`);
      checkType(module.name, "string", `bundle.modules[${i}].name`);
      checkType(module.module, "string", `bundle.modules[${i}].module`);
    });
    checkType(bundle.metadata, "object", "bundle.metadata");
    const endpoints = bundle.metadata.endpoints;
    checkType(endpoints, "object", "bundle.metadata.endpoints");
    for (const [url, operations] of Object.entries(endpoints)) {
      const field = `bundle.metadata.endpoints["${url}"]`;
      checkType(operations, "object", field);
      for (const [method, op] of Object.entries(operations)) {
        checkOperation(op, bundle.modules, `${field}["${method}"]`);
      }
    }
  }

  define(
    "set_js_app",
    (args) => {
      checkBundle(args.bundle);
      checkType(args.disable_bytecode_cache, "boolean?", "disable_bytecode_cache");
    },
    ({ bundle, disable_bytecode_cache }) => {
      gov("modules").clear();
      gov("endpoints").clear();
      for (const { name, module } of bundle.modules) {
        putText("modules", `/${name}`, module);
      }
      if (disable_bytecode_cache) {
        gov("modules_quickjs_bytecode").clear();
        gov("modules_quickjs_version").clear();
      } else {
        ccf.refreshAppBytecodeCache();
      }
      put("interpreter.flush", undefined, true);
      // request.query is the text as it was sent, as since CCF 7.0.10, unless an endpoint has decode_query.
      put("interpreter.flush", "raw_query", true);
      for (const [url, operations] of Object.entries(bundle.metadata.endpoints)) {
        for (const [method, op] of Object.entries(operations)) {
          put("endpoints", `${method.toUpperCase()} ${url}`, { ...op, js_module: `/${op.js_module}` });
        }
      }
    },
  );

  define("remove_js_app", () => {}, () => {
    for (const table of ["modules", "modules_quickjs_bytecode", "modules_quickjs_version", "interpreter.flush", "endpoints"]) {
      gov(table).clear();
    }
  });

  define("refresh_js_app_bytecode_cache", () => {}, () => ccf.refreshAppBytecodeCache());

  define(
    "set_js_runtime_options",
    (args) => {
      checkType(args.max_heap_bytes, "integer", "max_heap_bytes");
      checkType(args.max_stack_bytes, "integer", "max_stack_bytes");
      checkType(args.max_execution_time_ms, "integer", "max_execution_time_ms");
      checkType(args.log_exception_details, "boolean?", "log_exception_details");
      checkType(args.return_exception_details, "boolean?", "return_exception_details");
      checkType(args.max_cached_interpreters, "integer?", "max_cached_interpreters");
      for (const limit of ["max_heap_bytes", "max_stack_bytes", "max_execution_time_ms", "max_cached_interpreters"]) {
        if (args[limit] < 0) {
          throw new Error(`${limit} must not be negative`); // CCF stores it
        }
      }
    },
    (args) => put("js_runtime_options", undefined, args),
  );

  // ---- certificate bundles and token issuers --------------------------------

  define(
    "set_ca_cert_bundle",
    (args) => {
      checkType(args.name, "string", "name");
      checkCerts(args.cert_bundle, "cert_bundle");
      checkRoots(args.cert_bundle, "cert_bundle");
    },
    ({ name, cert_bundle }) => put("tls.ca_cert_bundles", name, tidy(cert_bundle)),
  );

  define(
    "remove_ca_cert_bundle",
    (args) => checkType(args.name, "string", "name"),
    ({ name }) => drop("tls.ca_cert_bundles", name),
  );

  // An issuer is named as OpenID Connect says, so that a certificate can vouch for its host.
  function checkIssuer(issuer, when) {
    const { scheme, query, fragment } = parseUrl(issuer);
    if (scheme !== "https") {
      throw new Error(`issuer must be a URL starting with https://${when}`);
    }
    if (query || fragment) {
      throw new Error(`issuer must be a URL without query/fragment${when}`);
    }
  }

  // The keys of a set that can verify tokens. The log names the others. A set of which the
  // service understands no key is left for it to refuse.
  function usable(issuer, jwks) {
    const faults = checkJwks(jwks, "jwks");
    const good = jwks.keys.filter((_, i) => faults[i] === undefined);
    const known = good.filter(({ kty, crv }) => kty === "RSA" || (kty === "EC" && ["P-256", "P-384", "P-521", undefined].includes(crv)));
    const kept = known.length > 0 ? known : good;
    if (kept.length === jwks.keys.length) {
      return jwks;
    }
    jwks.keys.forEach((jwk, i) => {
      if (!kept.includes(jwk)) {
        const reason = faults[i]?.message ?? `keys of type ${jwk.kty} ${jwk.crv ?? ""} are not known here`;
        console.info(`Key ${JSON.stringify(jwk?.kid)} of issuer ${issuer} is passed over: ${reason}`);
      }
    });
    return { ...jwks, keys: kept };
  }

  define(
    "set_jwt_issuer",
    (args) => {
      checkType(args.issuer, "string", "issuer");
      checkType(args.auto_refresh, "boolean?", "auto_refresh");
      checkType(args.ca_cert_bundle_name, "string?", "ca_cert_bundle_name");
      checkType(args.jwks, "object?", "jwks");
      if (args.jwks) {
        checkJwks(args.jwks, "jwks");
      }
      if (args.auto_refresh) {
        if (!args.ca_cert_bundle_name) {
          throw new Error("ca_cert_bundle_name is missing but required if auto_refresh is true");
        }
      }
      checkIssuer(args.issuer, args.auto_refresh ? " if auto_refresh is true" : "");
    },
    ({ jwks, ...metadata }) => {
      const { issuer, auto_refresh, ca_cert_bundle_name } = metadata;
      if (auto_refresh && !has("tls.ca_cert_bundles", ca_cert_bundle_name)) {
        throw new Error(`No CA cert bundle found with name '${ca_cert_bundle_name}'`);
      }
      if (jwks) {
        ccf.setJwtPublicSigningKeys(issuer, metadata, usable(issuer, jwks));
      }
      put("jwt.issuers", issuer, metadata);
    },
  );

  define(
    "set_jwt_public_signing_keys",
    (args) => {
      checkType(args.issuer, "string", "issuer");
      checkJwks(args.jwks, "jwks");
    },
    ({ issuer, jwks }) => {
      const metadata = required(get("jwt.issuers", issuer), `issuer ${issuer} not found`);
      ccf.setJwtPublicSigningKeys(issuer, metadata, usable(issuer, jwks));
    },
  );

  define(
    "remove_jwt_issuer",
    (args) => checkType(args.issuer, "string", "issuer"),
    ({ issuer }) => {
      if (has("jwt.issuers", issuer)) {
        drop("jwt.issuers", issuer);
        ccf.removeJwtPublicSigningKeys(issuer);
      }
    },
  );

  // ---- which code may join --------------------------------------------------

  // Code is known by a text: one action adds it to a table, one removes it.
  function defineCode(add, remove, check, change) {
    define(add, check, (args, proposalId) => {
      change(args, put, ALLOWED);
      invalidateOtherOpenProposals(proposalId);
    });
    define(remove, check, (args) => change(args, drop));
  }

  defineCode(
    "add_node_code",
    "remove_node_code",
    (args) => checkType(args.code_id, "string", "code_id"),
    ({ code_id }, change, value) => change("nodes.code_ids", code_id, value),
  );

  defineCode(
    "add_snp_measurement",
    "remove_snp_measurement",
    (args) => checkType(args.measurement, "string", "measurement"),
    ({ measurement }, change, value) => change("nodes.snp.measurements", measurement, value),
  );

  define(
    "add_snp_uvm_endorsement",
    (args) => {
      checkType(args.did, "string", "did");
      checkType(args.feed, "string", "feed");
      checkType(args.svn, "string", "svn");
    },
    ({ did, feed, svn }, proposalId) => {
      put("nodes.snp.uvm_endorsements", did, { ...get("nodes.snp.uvm_endorsements", did), [feed]: { svn } });
      invalidateOtherOpenProposals(proposalId);
    },
  );

  define(
    "remove_snp_uvm_endorsement",
    (args) => {
      checkType(args.did, "string", "did");
      checkType(args.feed, "string", "feed");
    },
    ({ did, feed }) => {
      const feeds = get("nodes.snp.uvm_endorsements", did) ?? {};
      delete feeds[feed];
      if (Object.keys(feeds).length === 0) {
        drop("nodes.snp.uvm_endorsements", did);
      } else {
        put("nodes.snp.uvm_endorsements", did, feeds);
      }
    },
  );

  define(
    "add_snp_host_data",
    (args) => {
      checkType(args.security_policy, "string", "security_policy");
      checkType(args.host_data, "string", "host_data");
      if (args.security_policy !== "") {
        const digest = ccf.bufToStr(ccf.crypto.digest("SHA-256", ccf.strToBuf(args.security_policy)));
        const hostData = ccf.bufToStr(hexStrToBuf(args.host_data));
        if (digest !== hostData) {
          throw new Error(`The hash of raw policy ${digest} does not match digest ${hostData}`);
        }
      }
    },
    ({ host_data, security_policy }, proposalId) => {
      put("nodes.snp.host_data", host_data, security_policy);
      invalidateOtherOpenProposals(proposalId);
    },
  );

  define(
    "remove_snp_host_data",
    (args) => checkType(args.host_data, "string", "host_data"),
    ({ host_data }) => drop("nodes.snp.host_data", host_data),
  );

  const CPUID_BYTES = 4;
  const TCB_BYTES = 8;

  define(
    "set_snp_minimum_tcb_version",
    (args) => {
      checkHexBytes(args.cpuid, CPUID_BYTES, "cpuid");
      checkType(args.tcb_version, "object", "tcb_version");
      for (const part of ["boot_loader", "tee", "snp", "microcode"]) {
        checkType(args.tcb_version?.[part], "number", `tcb_version.${part}`);
      }
    },
    ({ cpuid, tcb_version }, proposalId) => {
      put("nodes.snp.tcb_versions", cpuid, tcb_version);
      invalidateOtherOpenProposals(proposalId);
    },
  );

  define(
    "set_snp_minimum_tcb_version_hex",
    (args) => {
      checkHexBytes(args.cpuid, CPUID_BYTES, "cpuid");
      checkHexBytes(args.tcb_version, TCB_BYTES, "tcb_version");
    },
    ({ cpuid, tcb_version }, proposalId) => {
      put("nodes.snp.tcb_versions", cpuid, ccf.tcbHexToPolicy(cpuid, tcb_version));
      invalidateOtherOpenProposals(proposalId);
    },
  );

  define(
    "remove_snp_minimum_tcb_version",
    (args) => checkHexBytes(args.cpuid, CPUID_BYTES, "cpuid"),
    ({ cpuid }) => {
      if (!has("nodes.snp.tcb_versions", cpuid)) {
        throw new Error(`CPUID ${cpuid} not found`);
      }
      drop("nodes.snp.tcb_versions", cpuid);
    },
  );

  // Intel's words for platforms that have flaws, other than revoked ones (beyond CCF).
  const FLAWED = [
    "SWHardeningNeeded",
    "ConfigurationNeeded",
    "ConfigurationAndSWHardeningNeeded",
    "OutOfDate",
    "OutOfDateConfigurationNeeded",
  ];

  define(
    "set_intel_tcb_status",
    (args) => {
      checkEnum(args.status, FLAWED, "status");
      checkType(args.advisories, "array", "advisories");
      args.advisories.forEach((advisory, i) => checkType(advisory, "string", `advisories[${i}]`));
    },
    ({ status, advisories }, proposalId) => {
      put("nodes.intel.tcb_statuses", status, { advisories });
      invalidateOtherOpenProposals(proposalId);
    },
  );

  define(
    "remove_intel_tcb_status",
    (args) => checkEnum(args.status, FLAWED, "status"),
    ({ status }) => drop("nodes.intel.tcb_statuses", status),
  );

  // ---- nodes and certificates -----------------------------------------------

  define(
    "set_node_data",
    (args) => checkEntityId(args.node_id, "node_id"),
    ({ node_id, node_data }) => {
      // Tools know this message with the key in it, not the id.
      const info = required(get("nodes.info", node_id), `Node ${ccf.strToBuf(node_id)} does not exist`);
      info.node_data = node_data;
      put("nodes.info", node_id, info);
    },
  );

  define(
    "transition_node_to_trusted",
    (args) => {
      checkEntityId(args.node_id, "node_id");
      checkValidity(args);
    },
    ({ node_id, valid_from, validity_period_days }) => {
      const config = serviceConfig();
      const info = required(get("nodes.info", node_id), `No such node: ${node_id}`);
      if (info.status !== "Pending") {
        return;
      }
      info.status = "Trusted";
      info.ledger_secret_seqno = ccf.network.getLatestLedgerSecretSeqno();
      put("nodes.info", node_id, info);
      if (info.certificate_signing_request === undefined) {
        return;
      }
      const max = config.maximum_node_certificate_validity_days ?? DEFAULT_DAYS;
      if (validity_period_days > max) {
        throw new Error(`Validity period ${validity_period_days} is not allowed: max allowed is ${max}`);
      }
      endorse(node_id, info, valid_from, validity_period_days ?? max);
    },
  );

  define(
    "remove_node",
    (args) => checkEntityId(args.node_id, "node_id"),
    ({ node_id }) => {
      const info = get("nodes.info", node_id);
      if (info === undefined) {
        return;
      }
      if (info.status === "Pending") {
        drop("nodes.info", node_id);
      } else {
        info.status = "Retired";
        put("nodes.info", node_id, info);
      }
    },
  );

  const DEFAULT_DAYS = 365;

  function endorse(nodeId, info, validFrom, days) {
    const cert = ccf.network.generateEndorsedCertificate(info.certificate_signing_request, validFrom, days);
    putText("nodes.endorsed_certificates", nodeId, cert);
  }

  function allowedDays(days, configured) {
    const max = configured ?? DEFAULT_DAYS;
    if (days !== undefined && days > max) {
      throw new Error(`Validity period ${days} (days) is not allowed: service max allowed is ${max} (days)`);
    }
    return days ?? max;
  }

  function renewNodeCertificate(nodeId, info, { valid_from, validity_period_days }) {
    if (info.certificate_signing_request === undefined) {
      throw new Error(`Node ${nodeId} has no certificate signing request`);
    }
    const days = allowedDays(validity_period_days, serviceConfig().maximum_node_certificate_validity_days);
    endorse(nodeId, info, valid_from, days);
  }

  define(
    "set_node_certificate_validity",
    (args) => {
      checkEntityId(args.node_id, "node_id");
      checkValidity(args);
    },
    (args) => {
      const info = required(get("nodes.info", args.node_id), `No such node: ${args.node_id}`);
      if (info.status !== "Trusted") {
        throw new Error(`Node ${args.node_id} is not trusted`);
      }
      renewNodeCertificate(args.node_id, info, args);
    },
  );

  define(
    "set_all_nodes_certificate_validity",
    (args) => checkValidity(args),
    (args) => {
      gov("nodes.info").forEach((row, key) => {
        const info = ccf.bufToJsonCompatible(row);
        if (info.status === "Trusted") {
          renewNodeCertificate(ccf.bufToStr(key), info, args);
        }
      });
    },
  );

  define(
    "set_service_certificate_validity",
    (args) => checkValidity(args),
    ({ valid_from, validity_period_days }) => {
      const days = allowedDays(validity_period_days, serviceConfig().maximum_service_certificate_validity_days);
      const info = required(get("service.info"), "Service info could not be found");
      info.cert = ccf.network.generateNetworkCertificate(valid_from, days);
      put("service.info", undefined, info);
    },
  );
}
