// The move of all seats to other code, after which the service drops the old code (beyond CCF).
// This file needs only the names that files written for CCF use, so it can follow any
// constitution: `concordat gov constitution --upgrade` adds it to that of a service.
/// <reference path="names.d.ts" />
/* global actions, Action, checkNone, getSingletonKvKey */
{
  /** @typedef {{ kv: Record<string, Map<ArrayBuffer, ArrayBuffer>> }} Tables */
  const host = () => /** @type {Tables & Omit<ConstitutionHost, "kv">} */ (/** @type {unknown} */ (ccf));
  /** @type {(name: string) => Map<ArrayBuffer, ArrayBuffer>} */
  const table = (name) => /** @type {Map<ArrayBuffer, ArrayBuffer>} */ (host().kv[`public:ccf.gov.nodes.${name}`]);

  // For each platform the format of its evidence, and the table that lists each part of its code.
  /** @type {Record<string, { format: string, lists: Record<string, string> }>} */
  const PLATFORMS = {
    virtual: { format: "Insecure_Virtual", lists: { host_data: "virtual.host_data" } },
    snp: { format: "AMD_SEV_SNP_v1", lists: { measurement: "snp.measurements", host_data: "snp.host_data" } },
    "azure-snp": { format: "AZURE_SNP_vTPM_v1", lists: { host_data: "snp.host_data" } },
    sgx: { format: "OE_SGX_v1", lists: { measurement: "code_ids" } },
    tdx: { format: "INTEL_TDX_v1", lists: { measurement: "code_ids" } },
  };

  const MAX_TRIAL_DAYS = 365;

  /** @param {Record<string, unknown> | undefined} args */
  const parseUpgrade = (args) => {
    const { platform, trial_days, ...code } = args ?? {};
    if (trial_days !== undefined && !(Number.isInteger(trial_days) && Number(trial_days) >= 0 && Number(trial_days) <= MAX_TRIAL_DAYS)) {
      throw new Error(`trial_days must be a whole number from 0 to ${MAX_TRIAL_DAYS}`);
    }
    const on = Object.entries(PLATFORMS).find(([name]) => name === platform)?.[1];
    if (on === undefined) {
      throw new Error(`platform must be one of ${Object.keys(PLATFORMS)}`);
    }
    const [given, known] = [Object.keys(code), Object.keys(on.lists)];
    if (given.length === 0 || !given.every((part) => known.includes(part))) {
      throw new Error(`on ${platform}, code is named by ${known.join(" or ")}`);
    }
    const parts = Object.entries(code).map(([part, value]) => {
      if (typeof value !== "string" || !/^([0-9a-f]{2})+$/.test(value)) {
        throw new Error(`${part} must be a lowercase hex string`);
      }
      return { part, value, list: String(on.lists[part]) };
    });
    return { format: on.format, parts, trial_days };
  };

  // The row names the old code, so code that members list later stays.
  actions.set(
    "set_code_upgrade",
    new Action(parseUpgrade, (args) => {
      const { format, parts, trial_days } = parseUpgrade(args);
      /** @type {Record<string, unknown>} */
      const row = trial_days === undefined ? { format } : { format, trial_days };
      for (const { part, value, list } of parts) {
        /** @type {string[]} */
        const listed = [];
        table(list).forEach((_, key) => listed.push(ccf.bufToStr(key)));
        if (!listed.includes(value)) {
          throw new Error(`${part} ${value} is not listed: add it first, as \`concordat gov upgrade\` does`);
        }
        row[part] = value;
        row[part === "measurement" ? "old_measurements" : "old_host_data"] = listed.filter((other) => other !== value).sort();
      }
      table("upgrade").set(getSingletonKvKey(), host().jsonCompatibleToBuf(row));
    }),
  );

  actions.set(
    "remove_code_upgrade",
    new Action(checkNone, () => table("upgrade").delete(getSingletonKvKey())),
  );
}
