// How a service comes back after a disaster: approval by the members' followers, vacant seats,
// and the certificate authority (beyond CCF).
// This file needs only the names that files written for CCF use, so it can follow any
// constitution: `concordat gov constitution --upgrade` adds it to that of a service.
/// <reference path="names.d.ts" />
/* global actions, Action, checkNone, getSingletonKvKey */
{
  const host = () => /** @type {ConstitutionHost} */ (/** @type {unknown} */ (ccf));
  const rule = () => host().kv["public:ccf.gov.service.recovery_approval"];
  const authority = () => host().kv["public:ccf.gov.service.certificate_authority"];
  const seats = () => host().kv["public:ccf.gov.nodes.vacant_seats"];
  const [USUAL_DAYS, MOST_DAYS] = [3650, 36500];

  /** @type {(args: unknown, names: string[]) => void} */
  const checkFields = (args, names) => {
    if (typeof args !== "object" || args === null || Array.isArray(args)) {
      throw new Error("the arguments must be an object");
    }
    const other = Object.keys(args).find((name) => !names.includes(name));
    if (other !== undefined) {
      throw new Error(`there is no argument ${other}`);
    }
  };

  actions.set(
    "set_recovery_approval",
    new Action(
      (args) => checkFields(args ?? {}, []),
      () => rule().set(getSingletonKvKey(), host().jsonCompatibleToBuf({})),
    ),
  );

  actions.set(
    "remove_recovery_approval",
    new Action(checkNone, () => rule().delete(getSingletonKvKey())),
  );

  /** @type {(until: unknown) => void} */
  const checkOverlap = (until) => {
    const form = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(Z|[+-]\d\d:\d\d)$/;
    if (until !== undefined && (typeof until !== "string" || !form.test(until))) {
      throw new Error("until must be a time, as 2026-01-31T12:00:00Z");
    }
  };

  /** @type {(until: unknown) => void} */
  const requestOverlap = (until) => {
    const overlap = host().kv["public:ccf.gov.service.authority_overlap"];
    if (until !== undefined) {
      overlap.set(getSingletonKvKey(), host().jsonCompatibleToBuf({ until }));
    } else if (overlap.has(getSingletonKvKey())) {
      overlap.delete(getSingletonKvKey());
    }
  };

  // The service makes a new authority whenever this row is written, also with the same value.
  actions.set(
    "set_certificate_authority",
    new Action(
      (args = {}) => {
        checkFields(args, ["validity_days", "until"]);
        checkOverlap(args.until);
        const { validity_days: days = USUAL_DAYS } = args;
        if (typeof days !== "number" || !Number.isInteger(days) || days < 1 || days > MOST_DAYS) {
          throw new Error(`validity_days must be a whole number from 1 to ${MOST_DAYS}`);
        }
      },
      (args = {}) => {
        const row = { validity_days: args.validity_days ?? USUAL_DAYS };
        authority().set(getSingletonKvKey(), host().jsonCompatibleToBuf(row));
        requestOverlap(args.until);
      },
    ),
  );

  actions.set(
    "remove_certificate_authority",
    new Action(checkNone, () => {
      authority().delete(getSingletonKvKey());
      requestOverlap(undefined);
    }),
  );

  // A vacant seat has the id of the node that had it, or of a founder's operator.
  const removeNode = actions.get("remove_node");
  if (removeNode !== undefined) {
    actions.set(
      "remove_node",
      new Action(removeNode.validate, (args, proposalId) => {
        removeNode.apply(args, proposalId);
        const key = ccf.strToBuf(String(args?.node_id).replace(/[\s:]/g, "").toLowerCase());
        if (seats().has(key)) {
          seats().delete(key);
        }
      }),
    );
  }
}
