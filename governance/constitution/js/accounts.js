// A user keeps one account through all renewals of its certificate (beyond CCF).
// This file needs only the names that files written for CCF use, so it can follow any
// constitution: `concordat gov constitution --upgrade` adds it to that of a service.
/// <reference path="names.d.ts" />
/* global actions, Action */
{
  /**
   * @typedef {object} AccountsHost
   * @property {Record<string, Map<ArrayBuffer, ArrayBuffer>>} kv
   * @property {(text: string) => ArrayBuffer} strToBuf
   * @property {(bytes: ArrayBuffer) => string} bufToStr
   * @property {(pem: string) => string} pemToId
   */
  const host = () => /** @type {AccountsHost} */ (/** @type {unknown} */ (ccf));

  /** @type {(name: string) => Map<ArrayBuffer, ArrayBuffer>} */
  const table = (name) =>
    /** @type {Map<ArrayBuffer, ArrayBuffer>} */ (host().kv[`public:ccf.gov.users.${name}`]);

  /** @type {(name: string, id: string) => string | undefined} */
  const read = (name, id) => {
    const row = table(name).get(host().strToBuf(id));
    return row === undefined ? undefined : host().bufToStr(row);
  };

  /** @type {(name: string, id: string, text: string) => void} */
  const write = (name, id, text) => {
    table(name).set(host().strToBuf(id), host().strToBuf(text));
  };

  /** @type {(id: string) => boolean} */
  const isUser = (id) => table("certs").has(host().strToBuf(id));

  /** @type {(id: string) => string} */
  const accountOf = (id) => read("accounts", id) ?? id;

  /** @type {(id: string) => string} */
  const currentId = (id) => (isUser(id) ? id : (read("current", accountOf(id)) ?? id));

  /**
   * Tools show ids in either case, and with colons.
   * @type {(written: unknown) => string}
   */
  const plainId = (written) => String(written).replace(/[\s:]/g, "").toLowerCase();

  /**
   * set_user also takes a certificate with text around it, or with the line ends of Windows.
   * @type {(cert: unknown) => string}
   */
  const certId = (cert) => {
    try {
      return host().pemToId(String(cert));
    } catch {
      const [begin, end] = ["-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----"];
      const body = String(cert).split(begin)[1]?.split(end)[0] ?? "";
      return host().pemToId([begin, ...body.trim().split(/\s+/), end, ""].join("\n"));
    }
  };

  /** @type {(until: unknown) => void} */
  const checkOverlap = (until) => {
    const form = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(Z|[+-]\d\d:\d\d)$/;
    if (until !== undefined && (typeof until !== "string" || !form.test(until))) {
      throw new Error("until must be a time, as 2026-01-31T12:00:00Z");
    }
  };

  /**
   * Ends the certificate that lasts beside the account's present one, and tells if there was one.
   * @type {(account: string) => boolean}
   */
  const endOverlap = (account) => {
    const found = read("overlaps", account) !== undefined;
    if (found) {
      table("overlaps").delete(host().strToBuf(account));
    }
    return found;
  };

  const setUser = actions.get("set_user");
  const removeUser = actions.get("remove_user");

  /** @type {Action["validate"]} */
  const checkRenewal = (args) => {
    if (setUser === undefined || removeUser === undefined) {
      throw new Error("this constitution lacks set_user or remove_user");
    }
    const { user_id, cert, until, ...others } = args ?? {};
    checkOverlap(until);
    for (const name of Object.keys(others)) {
      throw new Error(`there is no argument ${name}`);
    }
    removeUser.validate({ user_id });
    setUser.validate({ cert });
    certId(cert); // set_user lets an empty text pass
  };

  /**
   * An account keeps the rights of each id that it has had, and a renewal proves no key.
   * @type {(id: string) => boolean}
   */
  const hasOwnRights = (id) => {
    let found = host().kv["public:ccf.gov.members.certs"]?.has(host().strToBuf(id)) === true;
    host().kv["public:ccf.gov.concordat.models"]?.forEach((row) => {
      found ||= host().bufToStr(row).includes(id);
    });
    return found;
  };

  /** @type {Action["apply"]} */
  const renew = ({ user_id, cert, until } = {}, proposalId) => {
    const oldId = currentId(plainId(user_id));
    const newId = certId(cert);
    const account = accountOf(oldId);
    if (!isUser(oldId)) {
      throw new Error(`There is no user ${user_id}: add one with set_user`);
    }
    if (endOverlap(account) && newId === oldId && until === undefined) {
      return; // the renewal is repeated, to end the former certificate at once
    }
    if (isUser(newId)) {
      throw new Error(`Certificate ${newId} is a user already: remove it, or make a new one`);
    }
    if ((read("accounts", newId) ?? account) !== account) {
      throw new Error(`Certificate ${newId} belongs to another account: make a new one`);
    }
    if (accountOf(newId) !== account && hasOwnRights(newId)) {
      throw new Error(`Certificate ${newId} is a member's, or a model names it: make a new one`);
    }
    if (until !== undefined) {
      const former = { id: oldId, cert: read("certs", oldId), successor: newId, until };
      write("overlaps", account, JSON.stringify(former));
    }
    const info = read("info", oldId); // as text, which keeps long integers
    removeUser?.apply({ user_id: oldId }, proposalId);
    setUser?.apply({ cert }, proposalId);
    if (!isUser(newId)) {
      throw new Error(`set_user did not register ${newId}: pass one certificate alone`);
    }
    if (info !== undefined) {
      write("info", newId, info);
    }
    write("accounts", oldId, account);
    write("accounts", newId, account);
    write("current", account, newId);
  };

  actions.set("renew_user", new Action(checkRenewal, renew));

  /**
   * An account has one certificate at a time, so that a removal ends all access to it.
   * @type {(id: string) => void}
   */
  const reopenAccount = (id) => {
    const current = currentId(id);
    if (current === id) {
      return;
    }
    if (isUser(current)) {
      throw new Error(`Certificate ${id} was replaced by ${current}: go back with renew_user`);
    }
    write("current", accountOf(id), id);
  };

  /**
   * Gives an action another apply, and keeps all else that a constitution has put into it.
   * @type {(name: string, action: Action, apply: Action["apply"]) => void}
   */
  const override = (name, action, apply) => {
    actions.set(name, Object.assign(Object.create(action), { apply }));
  };

  if (setUser !== undefined) {
    override("set_user", setUser, (args, proposalId) => {
      reopenAccount(certId(args?.cert));
      setUser.apply(args, proposalId);
    });
  }

  // Each of a user's ids names it, so a renewal does not outrun a proposal to remove or freeze it.
  for (const name of ["remove_user", "set_user_data"]) {
    const action = actions.get(name);
    if (action !== undefined) {
      override(name, action, (args, proposalId) => {
        const id = plainId(args?.user_id);
        const user_id = currentId(id);
        if (name === "remove_user") {
          endOverlap(accountOf(user_id));
        }
        action.apply(user_id === id ? args : { ...args, user_id }, proposalId);
      });
    }
  }
}
