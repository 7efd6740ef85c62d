// A service that is closed to strangers, and the readers whom it admits (beyond CCF).
// This file needs only the names that files written for CCF use, so it can follow any
// constitution: `concordat gov constitution --upgrade` adds it to that of a service.
/// <reference path="names.d.ts" />
/* global actions, Action, getSingletonKvKey */
{
  const host = () => /** @type {ConstitutionHost} */ (/** @type {unknown} */ (ccf));
  const rule = () => host().kv["public:ccf.gov.concordat.closed_service"];
  const readers = () => host().kv["public:ccf.gov.concordat.readers"];

  /** @type {(args: unknown) => void} */
  const checkEmpty = (args) => {
    if (JSON.stringify(args ?? {}) !== "{}") {
      throw new Error("the action has no arguments");
    }
  };

  /** @type {(args: Record<string, unknown> | undefined, fields: string[]) => void} */
  const checkNames = (args, fields) => {
    if (typeof args?.name !== "string" || !/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/.test(args.name)) {
      throw new Error("name must be at most 64 letters, digits, '.', '_' and '-', and begin with a letter or digit");
    }
    const other = Object.keys(args).find((field) => !fields.includes(field));
    if (other !== undefined) {
      throw new Error(`there is no argument ${other}`);
    }
  };

  /** @type {Action["validate"]} */
  const checkReader = (args = {}) => {
    checkNames(args, ["name", "cert"]);
    const { cert } = args;
    if (typeof cert !== "string" || cert.split("-----BEGIN ").length !== 2 || !host().crypto.isValidX509CertBundle(cert)) {
      throw new Error("cert must be one certificate in PEM");
    }
  };

  actions.set(
    "set_closed_service",
    new Action(checkEmpty, () => rule().set(getSingletonKvKey(), host().jsonCompatibleToBuf({}))),
  );

  actions.set(
    "remove_closed_service",
    new Action(checkEmpty, () => rule().delete(getSingletonKvKey())),
  );

  actions.set(
    "set_reader",
    new Action(checkReader, ({ name, cert } = {}) =>
      readers().set(host().strToBuf(String(name)), host().jsonCompatibleToBuf({ cert })),
    ),
  );

  actions.set(
    "remove_reader",
    new Action(
      (args) => checkNames(args, ["name"]),
      ({ name } = {}) => readers().delete(host().strToBuf(String(name))),
    ),
  );
}
