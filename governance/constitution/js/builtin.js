// The applications that are built into the nodes, of which members may switch one on (beyond CCF).
// The node that applies the proposal validates name and settings.
// This file needs only the names that files written for CCF use, so it can follow any
// constitution: `concordat gov constitution --upgrade` adds it to that of a service.
/// <reference path="names.d.ts" />
/* global actions, Action, checkNone, getSingletonKvKey */
{
  const host = () => /** @type {ConstitutionHost} */ (/** @type {unknown} */ (ccf));
  const table = () => host().kv["public:ccf.gov.builtin_app"];

  /** @type {(value: unknown, what: string) => void} */
  const checkObject = (value, what) => {
    if (typeof value !== "object" || value === null || Array.isArray(value)) {
      throw new Error(`${what} must be an object`);
    }
  };

  /** @type {(args: Record<string, unknown>, names: string[]) => void} */
  const checkFields = (args, names) => {
    checkObject(args, "the arguments");
    const other = Object.keys(args).find((name) => !names.includes(name));
    if (other !== undefined) {
      throw new Error(`there is no argument ${other}`);
    }
  };

  /** @type {(name: unknown, settings: unknown) => void} */
  const switchOn = (name, settings) =>
    table().set(getSingletonKvKey(), host().jsonCompatibleToBuf({ name, settings }));

  actions.set(
    "set_builtin_app",
    new Action(
      (args = {}) => {
        checkFields(args, ["name", "settings"]);
        if (typeof args.name !== "string" || !/^[A-Za-z0-9][\w.-]{0,63}$/.test(args.name)) {
          throw new Error("name must be that of a built-in application");
        }
        checkObject(args.settings ?? {}, "settings");
      },
      (args = {}) => switchOn(args.name, args.settings ?? {}),
    ),
  );

  actions.set(
    "remove_builtin_app",
    new Action(checkNone, () => table().delete(getSingletonKvKey())),
  );

  // As the clients of scitt-ccf-ledger propose it.
  actions.set(
    "set_scitt_configuration",
    new Action(
      (args = {}) => {
        checkFields(args, ["configuration"]);
        checkObject(args.configuration, "configuration");
      },
      (args = {}) => switchOn("transparency", args.configuration),
    ),
  );
}
