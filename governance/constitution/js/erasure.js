// Erasure: the rule by which apps can seal data for a subject, and erase it later (beyond CCF).
// This file needs only the names that files written for CCF use, so it can follow any
// constitution: `concordat gov constitution --upgrade` adds it to that of a service.
/// <reference path="names.d.ts" />
/* global actions, Action, getSingletonKvKey */
{
  /** @typedef {{accepted_loss?: unknown, grace_seconds?: unknown}} ErasureRule */

  const host = () => /** @type {ConstitutionHost} */ (/** @type {unknown} */ (ccf));
  const DAY = 24 * 60 * 60;
  const [DEFAULT_GRACE, MAX_GRACE] = [7 * DAY, 365 * DAY];

  /** @type {(args: unknown, name: string) => unknown} */
  const readSoleArgument = (args, name) => {
    const given = args ?? {};
    if (typeof given !== "object" || Array.isArray(given)) {
      throw new Error("the arguments must be an object");
    }
    for (const field of Object.keys(given)) {
      if (field !== name) {
        throw new Error(`there is no argument ${field}`);
      }
    }
    return Object.values(given)[0];
  };

  /** @type {(args: unknown) => number} */
  const readGrace = (args) => {
    const grace = readSoleArgument(args, "grace_seconds");
    if (grace === undefined) {
      return DEFAULT_GRACE;
    }
    if (typeof grace !== "number" || !Number.isInteger(grace) || grace < 1 || grace > MAX_GRACE) {
      throw new Error(`grace_seconds must be a whole number from 1 to ${MAX_GRACE}`);
    }
    return grace;
  };

  /** @type {(args: unknown) => string} */
  const readLossId = (args) => {
    const id = readSoleArgument(args, "keyring");
    if (typeof id !== "string" || !/^[0-9a-f]{32}_\d{1,12}$/.test(id)) {
      throw new Error("keyring must be the id and era of a keyring, as `concordat status` names a lost one");
    }
    return id;
  };

  /** @type {(change: (rule: ErasureRule | undefined) => ErasureRule) => void} */
  const updateRule = (change) => {
    const table = host().kv["public:ccf.gov.service.config"];
    const row = table.get(getSingletonKvKey());
    if (row === undefined) {
      throw new Error("Service configuration could not be found");
    }
    const config = /** @type {{erasure?: ErasureRule}} */ (host().bufToJsonCompatible(row));
    table.set(getSingletonKvKey(), host().jsonCompatibleToBuf({ ...config, erasure: change(config.erasure) }));
  };

  actions.set(
    "set_erasure",
    new Action(readGrace, (args) => updateRule((rule) => ({ ...rule, grace_seconds: readGrace(args) }))),
  );

  // The node checks that the id is that of the present keyring.
  actions.set(
    "accept_keyring_loss",
    new Action(readLossId, (args) =>
      updateRule((rule) => {
        if (!rule) {
          throw new Error("the service has no keyring, since members have not voted for set_erasure");
        }
        if (rule.accepted_loss === readLossId(args)) {
          throw new Error("members have already accepted the loss of that keyring");
        }
        return { ...rule, accepted_loss: readLossId(args) };
      }),
    ),
  );
}
