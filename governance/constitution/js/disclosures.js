// Disclosures: grants by which one reader gets the rows of some tables for one period (beyond CCF).
// This file needs only the names that files written for CCF use, so it can follow any
// constitution: `concordat gov constitution --upgrade` adds it to that of a service.
/// <reference path="names.d.ts" />
/* global actions, Action */
{
  const host = () => /** @type {ConstitutionHost} */ (/** @type {unknown} */ (ccf));
  const grants = () => host().kv["public:ccf.gov.concordat.disclosures"];
  const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
  const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(Z|[+-]\d\d:\d\d)$/;
  // Voters are shown the whole list of tables, so it must be short.
  const MAX_TABLES_BYTES = 800;

  /** @type {(args: Record<string, unknown> | undefined, others: string[]) => void} */
  const checkNames = (args, others) => {
    if (typeof args?.name !== "string" || !NAME.test(args.name)) {
      throw new Error("name must be at most 64 letters, digits, '.', '_' and '-', and begin with a letter or digit");
    }
    for (const field of Object.keys(args)) {
      if (field !== "name" && !others.includes(field)) {
        throw new Error(`there is no argument ${field}`);
      }
    }
  };

  /** @type {(pem: unknown) => void} */
  const checkReader = (pem) => {
    if (typeof pem !== "string" || pem.split("-----BEGIN ").length !== 2 || !host().crypto.isValidX509CertBundle(pem)) {
      throw new Error("reader must be one certificate in PEM");
    }
  };

  /** @type {(tables: unknown) => void} */
  const checkTables = (tables) => {
    if (!Array.isArray(tables) || tables.length === 0 || !tables.every((t) => typeof t === "string" && t !== "")) {
      throw new Error("tables must be a list of names of tables");
    }
    if (host().strToBuf(JSON.stringify(tables)).byteLength > MAX_TABLES_BYTES) {
      throw new Error(`tables must have at most ${MAX_TABLES_BYTES} bytes: make several grants`);
    }
    if (tables.some((t) => t.startsWith("ccf."))) {
      throw new Error("the private tables of the framework cannot be disclosed");
    }
  };

  /** @type {(text: unknown, field: string) => number} */
  const parseTime = (text, field) => {
    if (typeof text !== "string" || !TIME.test(text) || Number.isNaN(Date.parse(text))) {
      throw new Error(`${field} must be a time, as 2026-01-31T12:00:00Z`);
    }
    return Date.parse(text);
  };

  /** @type {Action["validate"]} */
  const checkGrant = (args = {}) => {
    checkNames(args, ["reader", "tables", "from", "to", "expires"]);
    checkReader(args.reader);
    checkTables(args.tables);
    parseTime(args.expires, "expires");
    if (parseTime(args.from, "from") >= parseTime(args.to, "to")) {
      throw new Error("to must be after from");
    }
  };

  actions.set(
    "set_disclosure",
    new Action(checkGrant, ({ name, reader, tables, from, to, expires } = {}) =>
      grants().set(host().strToBuf(String(name)), host().jsonCompatibleToBuf({ reader, tables, from, to, expires })),
    ),
  );

  actions.set(
    "remove_disclosure",
    new Action(
      (args) => checkNames(args, []),
      ({ name } = {}) => grants().delete(host().strToBuf(String(name))),
    ),
  );
}
