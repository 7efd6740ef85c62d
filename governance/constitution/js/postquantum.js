// Post-quantum secrecy: the rule that secrets are sealed for hybrid keys only (beyond CCF).
// This file needs only the names that files written for CCF use, so it can follow any
// constitution: `concordat gov constitution --upgrade` adds it to that of a service.
/// <reference path="names.d.ts" />
/* global actions, Action, getSingletonKvKey */
{
  const host = () => /** @type {ConstitutionHost} */ (/** @type {unknown} */ (ccf));
  // Every hybrid key begins so, with its size and its algorithm.
  const HYBRID_HEAD = "-----BEGINPUBLICKEY-----MIIE1DANBgsrBgEEAYPmLYHIegOCBMEA";

  /** @type {(args: unknown) => void} */
  const checkEmpty = (args) => {
    if (JSON.stringify(args ?? {}) !== "{}") {
      throw new Error("the action has no arguments");
    }
  };

  // A primary before 0.6.0 does not know the rule, and would rekey under RSA. It cannot deal a
  // share to a hybrid key, so this check makes the proposal fail there too.
  const checkMembers = () => {
    /** @type {string[]} */
    const others = [];
    host().kv["public:ccf.gov.members.encryption_public_keys"].forEach((pem, id) => {
      if (!ccf.bufToStr(pem).replace(/\s/g, "").startsWith(HYBRID_HEAD)) {
        others.push(ccf.bufToStr(id));
      }
    });
    if (others.length > 0) {
      throw new Error(`the recovery key of member ${others.sort()[0]} is not hybrid: each such member first runs \`concordat gov recovery-key\``);
    }
  };

  actions.set(
    "set_post_quantum",
    new Action(checkEmpty, () => {
      const rule = host().kv["public:ccf.gov.concordat.post_quantum"];
      if (rule.has(getSingletonKvKey())) {
        throw new Error("the rule set_post_quantum is already in force");
      }
      checkMembers();
      rule.set(getSingletonKvKey(), host().jsonCompatibleToBuf({}));
      host().node.triggerLedgerRekey();
    }),
  );
}
