// The models that the service runs (beyond CCF).
// This file needs only the names that files written for CCF use, so it can follow any
// constitution: `concordat gov constitution --upgrade` adds it to that of a service.
{
  const models = () => ccf.kv["public:ccf.gov.concordat.models"];
  const EXECUTORS = ["concordat-onnx/2", "concordat-onnx/1"];
  const RECORDS = ["digests", "tensors"];
  const MAX_SIZE = 2 ** 31 - 1;
  const MAX_TEXT = 4096;
  const MAX_VERSIONS = 64;

  const plain = (id) => id.replace(/[\s:]/g, "").toLowerCase();
  const matches = (pattern) => (v) => typeof v === "string" && pattern.test(v);
  const isId = (v) => typeof v === "string" && /^[0-9a-f]{64}$/.test(plain(v));

  // Each kind of value, with the words for it.
  const NAME = [
    matches(/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/),
    "at most 64 letters, digits, '.', '_' and '-', and begin with a letter or digit",
  ];
  const DIGEST = [matches(/^[0-9a-f]{64}$/), "a SHA-256 as 64 hexadecimal digits in lower case"];
  const SIZE = [
    (v) => Number.isInteger(v) && v >= 1 && v <= MAX_SIZE,
    `a whole number from 1 to ${MAX_SIZE}`,
  ];
  const TEXT = [
    (v) => typeof v === "string" && v !== "" && v.length <= MAX_TEXT,
    `a text of 1 to ${MAX_TEXT} characters`,
  ];
  const ID = [isId, "the id of a certificate"];
  const IDS = [
    (v) => Array.isArray(v) && v.length > 0 && v.every(isId),
    "a list of ids of certificates, or be left out",
  ];
  const SWITCH = [(v) => typeof v === "boolean", "true or false"];
  const oneOf = (list) => [(v) => list.includes(v), `one of ${list.join(", ")}`];

  function checkFields(args, needed, optional) {
    if (typeof args !== "object" || args === null || Array.isArray(args)) {
      throw new Error("the arguments must be an object");
    }
    const fields = new Map(Object.entries({ ...needed, ...optional }));
    for (const name of new Set([...Object.keys(needed), ...Object.keys(args)])) {
      if (!fields.has(name)) {
        throw new Error(`there is no argument ${name}`);
      }
      const [good, words] = fields.get(name);
      if (!good(args[name])) {
        throw new Error(`${name} must be ${words}`);
      }
    }
  }

  function checkModel(args) {
    checkFields(
      args,
      { name: NAME, digest: DIGEST, size: SIZE, licence: TEXT },
      {
        users: IDS,
        all_users: SWITCH,
        members: IDS,
        all_members: SWITCH,
        token_issuer: TEXT,
        token_audience: TEXT,
        app: SWITCH,
        anyone: SWITCH,
        executor: oneOf(EXECUTORS),
        record: oneOf(RECORDS),
        auditors: IDS,
        owner: ID,
        standby: SWITCH,
      },
    );
    // Without an audience, every token of a public issuer would do.
    if ((args.token_issuer === undefined) !== (args.token_audience === undefined)) {
      throw new Error("token_issuer and token_audience belong together");
    }
    checkRoom(args);
  }

  function versionsOf(name) {
    const row = models().get(ccf.strToBuf(name));
    return row === undefined ? [] : ccf.bufToJsonCompatible(row).versions;
  }

  function checkRoom({ name, digest }) {
    if (versionsOf(name).filter((v) => v.digest !== digest).length >= MAX_VERSIONS) {
      throw new Error(`model ${name} has ${MAX_VERSIONS} versions: remove one first`);
    }
  }

  function write(name, versions) {
    if (versions.length === 0) {
      models().delete(ccf.strToBuf(name));
    } else {
      models().set(ccf.strToBuf(name), ccf.jsonCompatibleToBuf({ versions }));
    }
  }

  // Members that are undefined are left out of the row.
  function versionOf(args) {
    const { digest, size, licence, token_issuer: issuer, token_audience: audience } = args;
    return {
      digest,
      size,
      licence,
      callers: {
        users: args.all_users ? ["*"] : args.users?.map(plain),
        members: args.all_members ? ["*"] : args.members?.map(plain),
        tokens: issuer && { issuer, audience },
        app: args.app || undefined,
        anyone: args.anyone || undefined,
      },
      executor: args.executor ?? EXECUTORS[0],
      record: args.record ?? RECORDS[0],
      auditors: args.auditors?.map(plain),
      owner: args.owner && plain(args.owner),
      standby: args.standby || undefined,
    };
  }

  // New terms for a version keep its place, so that they do not make it the default.
  actions.set(
    "set_model",
    new Action(checkModel, (args) => {
      checkRoom(args);
      const versions = versionsOf(args.name);
      const at = versions.findIndex((v) => v.digest === args.digest);
      versions[at < 0 ? versions.length : at] = versionOf(args);
      write(args.name, versions);
    }),
  );

  actions.set(
    "remove_model",
    new Action(
      (args) => checkFields(args, { name: NAME }, { digest: DIGEST }),
      ({ name, digest }) =>
        write(name, digest === undefined ? [] : versionsOf(name).filter((v) => v.digest !== digest)),
    ),
  );
}
