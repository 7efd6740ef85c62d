// A member replaces its own RSA recovery key by a hybrid one, and keeps all else (beyond CCF).
// This file needs only the names that files written for CCF use, so it can follow any
// constitution: `concordat gov constitution --upgrade` adds it to that of a service.
/// <reference path="names.d.ts" />
/* global actions, Action, getSingletonKvKey */
{
  const host = () => /** @type {ConstitutionHost} */ (/** @type {unknown} */ (ccf));
  const recoveryKeys = () => host().kv["public:ccf.gov.members.encryption_public_keys"];
  // Every hybrid key begins so, with its size and its algorithm.
  const HYBRID_HEAD = "-----BEGINPUBLICKEY-----MIIE1DANBgsrBgEEAYPmLYHIegOCBMEA";
  /** @type {(pem: string) => boolean} */
  const isHybrid = (pem) => pem.replace(/\s/g, "").startsWith(HYBRID_HEAD);

  /** @param {Record<string, unknown> | undefined} args */
  const parseChange = (args) => {
    const { member_id, encryption_pub_key, signature, ...rest } = args ?? {};
    const [other] = Object.keys(rest);
    if (other !== undefined) {
      throw new Error(`there is no argument ${other}`);
    }
    if (typeof member_id !== "string" || !/^[0-9a-f]{64}$/.test(member_id)) {
      throw new Error("member_id must be 64 lowercase hex digits");
    }
    const isOneKey = /^-----BEGIN PUBLIC KEY-----\n[A-Za-z0-9+/=\n]+-----END PUBLIC KEY-----\n?$/;
    if (typeof encryption_pub_key !== "string" || !isOneKey.test(encryption_pub_key) || !isHybrid(encryption_pub_key)) {
      throw new Error("encryption_pub_key must be one hybrid public key in PEM");
    }
    if (typeof signature !== "string" || !/^([0-9a-f]{2})+$/.test(signature)) {
      throw new Error("signature must be a lowercase hex string");
    }
    const bytes = Uint8Array.from(signature.match(/../g) ?? [], (digits) => parseInt(digits, 16));
    return { member: member_id, key: encryption_pub_key, signature: bytes.buffer };
  };

  // The rule cannot hold beside verifiable shares, which members have to end by a vote.
  const isReadyForRule = () => {
    const config = host().kv["public:ccf.gov.service.config"].get(getSingletonKvKey());
    let isReady = config !== undefined && !JSON.parse(ccf.bufToStr(config)).verifiable_shares;
    recoveryKeys().forEach((pem) => {
      isReady &&= isHybrid(ccf.bufToStr(pem));
    });
    return isReady;
  };

  // The old key signs for the new one. A thief of the voting key alone would otherwise get a share.
  /** @type {Action["apply"]} */
  const replaceKey = (args, proposalId) => {
    const { member, key, signature } = parseChange(args);
    const old = recoveryKeys().get(host().strToBuf(member));
    if (old === undefined || isHybrid(ccf.bufToStr(old))) {
      throw new Error(`member ${member} has no RSA recovery key`);
    }
    const signed = host().strToBuf(`concordat-recovery-key/1 ${member}\n${key}`);
    const algorithm = { name: "RSA-PSS", hash: "SHA-256", saltLength: 32 };
    if (!host().crypto.verifySignature(algorithm, ccf.bufToStr(old), signature, signed)) {
      throw new Error("the signature is not by the member's present recovery key");
    }
    recoveryKeys().set(host().strToBuf(member), host().strToBuf(key));
    const rule = actions.get("set_post_quantum");
    if (rule !== undefined && isReadyForRule()) {
      rule.apply(undefined, proposalId);
    } else {
      host().node.triggerLedgerRekey();
    }
  };

  actions.set("set_hybrid_recovery_key", new Action(parseChange, replaceKey));
}
