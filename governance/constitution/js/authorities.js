// The certificate authorities of organisations, whose clients then need no vote each (beyond CCF).
// The node checks the certificates at the deciding vote. This file needs only the names that files
// written for CCF use, so it can follow any constitution: `concordat gov constitution --upgrade`
// adds it to that of a service.
/// <reference path="names.d.ts" />
/// <reference path="organisations.d.ts" />
/* global actions, Action */
{
  const host = () => /** @type {Organisations.Host} */ (/** @type {unknown} */ (ccf));
  const authorities = () => host().kv["public:ccf.gov.organisations.authorities"];

  /** @type {(args?: Record<string, unknown>) => ArrayBuffer} */
  const keyOf = (args) => ccf.strToBuf(String(args?.name));

  /** @type {(args: Record<string, unknown> | undefined, known: string[]) => void} */
  const checkArguments = (args, known) => {
    const unknown = Object.keys(args ?? {}).find((name) => !known.includes(name));
    if (unknown !== undefined) {
      throw new Error(`the action has no argument ${JSON.stringify(unknown)}`);
    }
    if (typeof args?.name !== "string" || !/^[A-Za-z0-9][\w.-]{0,39}$/.test(args.name)) {
      throw new Error("name must be 1 to 40 letters, digits, dots, dashes and underscores");
    }
  };

  actions.set(
    "set_organisation_authority",
    new Action(
      (args) => {
        checkArguments(args, ["name", "certs"]);
        if (typeof args?.certs !== "string" || !host().crypto.isValidX509CertBundle(args.certs)) {
          throw new Error("certs must be one or more certificates in PEM");
        }
      },
      (args) => authorities().set(keyOf(args), ccf.strToBuf(JSON.stringify(args?.certs))),
    ),
  );

  actions.set(
    "remove_organisation_authority",
    new Action(
      (args) => checkArguments(args, ["name"]),
      (args) => authorities().delete(keyOf(args)),
    ),
  );
}
