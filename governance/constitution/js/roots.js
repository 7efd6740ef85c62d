// The rule by which members record on the ledger the roots that they verified (beyond CCF).
// This file needs only the names that files written for CCF use, so it can follow any
// constitution: `concordat gov constitution --upgrade` adds it to that of a service.
{
  const rule = () => ccf.kv["public:ccf.gov.members.root_recording"];
  const [USUAL, LOW, HIGH] = [1000, 10, 1000000000];

  function checkRule(args = {}) {
    if (typeof args !== "object" || args === null || Array.isArray(args)) {
      throw new Error("the rule must be an object");
    }
    const { every = USUAL, ...others } = args;
    for (const name of Object.keys(others)) {
      throw new Error(`the rule has no field ${name}`);
    }
    if (!Number.isInteger(every) || every < LOW || every > HIGH) {
      throw new Error(`every must be a whole number from ${LOW} to ${HIGH}`);
    }
  }

  actions.set(
    "set_root_recording",
    new Action(checkRule, (args = {}) => {
      rule().set(getSingletonKvKey(), ccf.jsonCompatibleToBuf({ every: args.every ?? USUAL }));
    }),
  );

  actions.set(
    "remove_root_recording",
    new Action(checkNone, () => {
      rule().delete(getSingletonKvKey());
    }),
  );
}
