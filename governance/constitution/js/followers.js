// Keys of followers: the rule by which each member names one, so that its own key can stay offline
// (beyond CCF). This file needs only the names that files written for CCF use, so it can follow any
// constitution: `concordat gov constitution --upgrade` adds it to that of a service.
/// <reference path="names.d.ts" />
/* global actions, Action, getSingletonKvKey */
{
  const host = () => /** @type {ConstitutionHost} */ (/** @type {unknown} */ (ccf));
  const rule = () => host().kv["public:ccf.gov.members.follower_keys"];

  /** @type {(args: unknown) => void} */
  const checkEmpty = (args) => {
    if (JSON.stringify(args ?? {}) !== "{}") {
      throw new Error("the action has no arguments");
    }
  };

  actions.set(
    "set_follower_keys",
    new Action(checkEmpty, () => rule().set(getSingletonKvKey(), host().jsonCompatibleToBuf({}))),
  );

  actions.set(
    "remove_follower_keys",
    new Action(checkEmpty, () => rule().delete(getSingletonKvKey())),
  );
}
