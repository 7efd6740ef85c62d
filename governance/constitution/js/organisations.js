// Organisations come and go by one action each (beyond CCF). The record of one is in the data of
// its member. All effects are computed at the deciding vote, from the state in force.
// This file needs only the names that files written for CCF use, so it can follow any
// constitution: `concordat gov constitution --upgrade` adds it to that of a service.
/// <reference path="names.d.ts" />
/// <reference path="organisations.d.ts" />
/* global actions, Action, getSingletonKvKey, invalidateOtherOpenProposals */
{
  const MAX_SEATS = 7;
  const NAME = /^[A-Za-z0-9][\w.-]{0,39}$/;
  const ID = /^[0-9a-f]{64}$/;

  const host = () => /** @type {Organisations.Host} */ (/** @type {unknown} */ (ccf));
  /** @type {(name: string) => Organisations.Table} */
  const table = (name) => host().kv[`public:ccf.gov.${name}`];
  /** @type {(key?: string) => ArrayBuffer} */
  const keyOf = (key) => (key === undefined ? getSingletonKvKey() : ccf.strToBuf(key));
  /** @type {(id: unknown) => string} */
  const plain = (id) => String(id).replace(/[\s:]/g, "").toLowerCase();

  /** @type {Organisations.Get} */
  const get = (name, key) => {
    const row = table(name).get(keyOf(key));
    return row === undefined ? undefined : JSON.parse(ccf.bufToStr(row));
  };

  /** @type {Organisations.Rows} */
  const rows = (name) => {
    /** @type {[string, ArrayBuffer][]} */
    const all = [];
    table(name).forEach((row, key) => all.push([ccf.bufToStr(key), row]));
    return all.map(([id, row]) => ({ ...JSON.parse(ccf.bufToStr(row)), id }));
  };

  /** @type {(name: string) => Action} */
  const action = (name) => {
    const found = actions.get(name);
    if (found === undefined) {
      throw new Error(`the constitution lacks the action ${name}`);
    }
    return found;
  };

  /** @type {(args: Record<string, unknown>, names: string[]) => void} */
  const checkFields = (args, names) => {
    const other = Object.keys(args).find((name) => !names.includes(name));
    if (other !== undefined) {
      throw new Error(`there is no argument ${other}`);
    }
  };

  /** @type {(id: unknown, field: string) => void} */
  const checkId = (id, field) => {
    if (typeof id !== "string" || !ID.test(plain(id))) {
      throw new Error(`${field} must be the id of a member`);
    }
  };

  const checkOpen = () => {
    if (get("service.info")?.status !== "Open") {
      throw new Error("organisations can come and go only while the service is open");
    }
  };

  // ---- records, seats and the replacement rule -------------------------------

  /**
   * The operator in a member's record: "" if it runs no node, and undefined without a record.
   * @type {(member: Organisations.Member) => string | undefined}
   */
  const operatorOf = ({ member_data: data }) => {
    const { name, operator_id: id } = data ?? {};
    const named = typeof name === "string" && NAME.test(name);
    return named && typeof id === "string" && (id === "" || ID.test(id)) ? id : undefined;
  };

  const reserved = () => table("nodes.reserved_seats");
  const trustedNodes = () => rows("nodes.info").filter((node) => node.status === "Trusted");
  const seats = () => [...trustedNodes(), ...rows("nodes.vacant_seats")];

  /** @type {(operator: string) => void} */
  const reserveSeat = (operator) => {
    if (seats().length + reserved().size < MAX_SEATS) {
      reserved().set(keyOf(operator), ccf.strToBuf("{}"));
    }
  };

  /** @type {(operator?: string) => void} */
  const releaseSeat = (operator) => {
    if (operator && reserved().has(keyOf(operator))) {
      reserved().delete(keyOf(operator));
    }
  };

  const ruledOperators = () => get("nodes.replacement")?.operators ?? [];

  /**
   * A rule without operators is for all virtual nodes. So it gets none, and a rule ends that
   * would have none left.
   * @type {(leaves: string, comes: string[]) => void}
   */
  const editRule = (leaves, comes) => {
    const before = ruledOperators();
    const operators = [...comes, ...before.filter((id) => id !== leaves)];
    if (before.length === 0 || operators.join() === before.join()) {
      return;
    }
    if (operators.length === 0) {
      table("nodes.replacement").delete(keyOf());
      return;
    }
    const rule = { ...get("nodes.replacement"), operators };
    table("nodes.replacement").set(keyOf(), ccf.strToBuf(JSON.stringify(rule)));
  };

  /**
   * former.js writes the row when the member is removed, and knows no reason.
   * @type {(id: string, reason: Partial<Organisations.Departure>) => void}
   */
  const recordReason = (id, reason) => {
    const row = get("members.former", id);
    if (row !== undefined) {
      table("members.former").set(keyOf(id), ccf.strToBuf(JSON.stringify({ ...row, ...reason })));
    }
  };

  /**
   * The operator of a member, and "" for one without a record if others have all seats.
   * @type {(member: Organisations.Member) => string | undefined}
   */
  const findOperator = (member) => {
    const recorded = rows("members.info").map(operatorOf).filter(Boolean);
    const operators = [...seats().map((seat) => seat.operator), ...ruledOperators()];
    return operatorOf(member) ?? (operators.every((id) => recorded.includes(id)) ? "" : undefined);
  };

  // ---- the recovery threshold ---------------------------------------------------

  const MAX_THRESHOLD = 254;
  const readThreshold = () => get("service.config")?.recovery_threshold ?? 0;
  /** @type {(count: number) => number} */
  const majorityOf = (count) => Math.floor(count / 2) + 1;

  // Those who hold a share, or get one when they become active.
  const participants = () =>
    rows("members.info").filter(
      ({ id, recovery_role: role = "Participant" }) => role === "Participant" && table("members.encryption_public_keys").has(keyOf(id)),
    );

  /** @type {(value: unknown) => void} */
  const checkThreshold = (value) => {
    if (value !== undefined && !(Number.isInteger(value) && Number(value) >= 1 && Number(value) <= MAX_THRESHOLD)) {
      throw new Error(`recovery_threshold must be a whole number from 1 to ${MAX_THRESHOLD}`);
    }
  };

  // An earlier action of this proposal has set the threshold. Each proposal runs the file anew.
  let isThresholdSet = false;

  /**
   * Sets the threshold for the members after an event, before that takes place. One that is more
   * than half of the participants stays so, unless the proposal names another. It rises only as far
   * as the active members can meet it, since a newcomer may never start. The cell threshold_behind
   * then keeps the choice for the next event.
   * @type {(event: { leaves?: string, comes: boolean, named: unknown }, proposalId: string) => void}
   */
  const followThreshold = ({ leaves, comes, named }, proposalId) => {
    const [now, all, behind] = [readThreshold(), participants(), table("service.threshold_behind")];
    const stay = all.filter(({ id }) => id !== leaves);
    const active = stay.filter(({ status }) => status === "Active").length;
    const isMajority = now === majorityOf(all.length) || get("service.threshold_behind") === now;
    const majority = majorityOf(stay.length + Number(comes));
    const next = Number(named ?? (isMajority && !isThresholdSet ? Math.min(majority, Math.max(now, active)) : now));
    if (next !== now) {
      const wasSet = isThresholdSet;
      action("set_recovery_threshold").apply({ recovery_threshold: next }, proposalId);
      isThresholdSet = wasSet;
    }
    if (isMajority && next < majority && next >= active) {
      behind.set(keyOf(), ccf.strToBuf(String(next)));
    } else if (behind.has(keyOf())) {
      behind.delete(keyOf());
    }
  };

  // ---- leaving ----------------------------------------------------------------

  /** @type {(id: string) => Organisations.Leaver} */
  const findLeaver = (id) => {
    const member = get("members.info", id);
    if (member === undefined) {
      throw new Error(`there is no member ${id}`);
    }
    const operator = findOperator(member);
    if (operator === undefined) {
      throw new Error(`member ${id} has no record, so its nodes are unknown: run \`concordat gov record\``);
    }
    const others = rows("members.info").filter((other) => other.id !== id);
    if (!others.some((other) => other.status === "Active")) {
      throw new Error("no active member would be left: admit another organisation first");
    }
    if (operator !== "" && others.some((other) => operatorOf(other) === operator)) {
      throw new Error("the record of another member has the same operator: correct it first");
    }
    if (operator !== "" && trustedNodes().every((node) => node.operator === operator)) {
      throw new Error("no trusted node would be left: let another organisation start one first");
    }
    const hasShare = table("members.encryption_public_keys").has(keyOf(id));
    return { ...member, id, operator, hasShare };
  };

  /** @type {(leaver: Organisations.Leaver, proposalId: string) => void} */
  const removeKeys = ({ id, operator }, proposalId) => {
    /** @type {(seat: Organisations.Seat) => boolean} */
    const isTheirs = (seat) => operator !== "" && seat.operator === operator;
    for (const node of rows("nodes.info").filter(isTheirs)) {
      if (node.status !== "Retired") {
        action("remove_node").apply({ node_id: node.id }, proposalId);
      }
    }
    for (const seat of rows("nodes.vacant_seats").filter(isTheirs)) {
      table("nodes.vacant_seats").delete(keyOf(seat.id));
    }
    releaseSeat(operator);
    for (const user_id of [id, operator]) {
      if (table("users.certs").has(keyOf(user_id))) {
        action("remove_user").apply({ user_id }, proposalId);
      }
    }
    // This one keeps the recovery threshold, rekeys the ledger and deals new shares.
    action("remove_member").apply({ member_id: id }, proposalId);
    // Any open proposal may be the work of a thief, or bring one of these keys back.
    invalidateOtherOpenProposals(proposalId);
  };

  actions.set(
    "expel_organisation",
    new Action(
      (args = {}) => {
        checkFields(args, ["member_id", "recovery_threshold"]);
        checkThreshold(args.recovery_threshold);
        checkId(args.member_id, "member_id");
      },
      (args = {}, proposalId) => {
        checkOpen();
        const leaver = findLeaver(plain(args.member_id));
        followThreshold({ leaves: leaver.id, comes: false, named: args.recovery_threshold }, proposalId);
        removeKeys(leaver, proposalId);
        recordReason(leaver.id, { why: "expelled" });
        editRule(leaver.operator, []);
      },
    ),
  );

  // ---- coming -----------------------------------------------------------------

  /**
   * Names that are easily confused have the same skeleton.
   * @type {(name: string) => string}
   */
  const skeleton = (name) =>
    name.toLowerCase().replace(/[._-]/g, "").replace(/0/g, "o").replace(/[1i]/g, "l").replace(/rn/g, "m");

  /** @type {(name: string, except?: string) => void} */
  const checkNameIsFree = (name, except) => {
    for (const { id, member_data: data } of rows("members.info")) {
      if (id !== except && typeof data?.name === "string" && skeleton(data.name) === skeleton(name)) {
        throw new Error(`the name ${name} is too close to that of member ${id}: ask for a card with another one`);
      }
    }
  };

  /**
   * A card does not prove that its member has the other two keys. With the operator of somebody
   * else, its expulsion would take their nodes.
   * @type {(member: string, operator: string, recoveryKey: string) => void}
   */
  const checkKeysAreNew = (member, operator, recoveryKey) => {
    const known = [
      ...rows("members.info").flatMap((other) => [other.id, operatorOf(other)]),
      ...seats().map((seat) => seat.operator),
      ...ruledOperators(),
    ];
    let used = member === operator || known.includes(member) || known.includes(operator);
    table("members.encryption_public_keys").forEach((key) => {
      used ||= plain(ccf.bufToStr(key)) === plain(recoveryKey);
    });
    if (used) {
      throw new Error("the service knows a key of this card already: ask for a new card");
    }
  };

  /** @type {Action["validate"]} */
  const checkAdmission = (args = {}) => {
    checkFields(args, ["name", "cert", "encryption_pub_key", "operator_cert", "replaces", "no_node", "recovery_threshold"]);
    checkThreshold(args.recovery_threshold);
    if (args.no_node !== undefined && typeof args.no_node !== "boolean") {
      throw new Error("no_node must be true or false");
    }
    if (typeof args.name !== "string" || !NAME.test(args.name)) {
      throw new Error("name must have at most 40 letters, digits, dots and dashes");
    }
    for (const field of ["cert", "operator_cert"]) {
      const pem = args[field];
      const alone = /^-----BEGIN CERTIFICATE-----\n[^-]+-----END CERTIFICATE-----\n?$/;
      if (typeof pem !== "string" || !alone.test(pem) || !host().crypto.isValidX509CertBundle(pem)) {
        throw new Error(`${field} must be one certificate in PEM format`);
      }
    }
    if (typeof args.encryption_pub_key !== "string") {
      throw new Error("encryption_pub_key must be a public RSA key in PEM format");
    }
    if (args.replaces !== undefined) {
      checkId(args.replaces, "replaces");
    }
    action("set_member").validate({ cert: args.cert, encryption_pub_key: args.encryption_pub_key });
  };

  /** @type {Action["apply"]} */
  const admit = (args, proposalId) => {
    const { name, cert, encryption_pub_key, operator_cert, replaces } = /** @type {Organisations.Admission} */ (args);
    const operator_id = host().pemToId(operator_cert);
    checkOpen();
    checkKeysAreNew(host().pemToId(cert), operator_id, encryption_pub_key);
    const former = replaces === undefined ? undefined : findLeaver(plain(replaces));
    checkNameIsFree(name, former?.id);
    const comes = former === undefined || participants().some(({ id }) => id === former.id);
    followThreshold({ leaves: former?.id, comes, named: args?.recovery_threshold }, proposalId);
    if (former !== undefined) {
      removeKeys(former, proposalId);
      recordReason(former.id, { why: "replaced", successor: host().pemToId(cert) });
    }
    const record = args?.no_node ? { operator_id: "", operator_cert: undefined } : { operator_id, operator_cert };
    const member_data = { ...former?.member_data, name, ...record };
    const recovery_role = former?.hasShare === false ? "NonParticipant" : former?.recovery_role;
    action("set_member").apply({ cert, encryption_pub_key, member_data, recovery_role }, proposalId);
    const operators = args?.no_node ? [] : [operator_id];
    operators.forEach(reserveSeat);
    editRule(former?.operator ?? "", operators);
  };

  actions.set("admit_organisation", new Action(checkAdmission, admit));

  // ---- what CCF's actions mean for the threshold and for reserved seats --------

  /** @type {(name: string, first: (args: Record<string, unknown>) => void) => void} */
  const precede = (name, first) => {
    const original = actions.get(name);
    if (original === undefined) {
      return;
    }
    /** @type {Action["apply"]} */
    const apply = (args, proposalId) => {
      first(args ?? {});
      original.apply(args, proposalId);
    };
    actions.set(name, Object.assign(Object.create(original), { apply }));
  };

  for (const name of ["set_recovery_threshold", "set_service_configuration"]) {
    precede(name, ({ recovery_threshold }) => {
      isThresholdSet ||= typeof recovery_threshold === "number";
    });
  }

  // A reserved seat has the id of its operator.
  precede("remove_node", ({ node_id }) => releaseSeat(plain(node_id)));

  precede("transition_node_to_trusted", ({ node_id }) => {
    const node = get("nodes.info", plain(node_id));
    if (node?.status === "Pending") {
      releaseSeat(node.operator);
    }
  });

  // A recovery from a backup inherits no seats. Each organisation gets one back when it opens.
  precede("transition_service_to_open", () => {
    const inherited = host().kv["public:ccf.internal.concordat.seating"];
    if (get("service.info")?.status !== "Recovering" || inherited.has(keyOf())) {
      return;
    }
    const seated = seats().map((seat) => seat.operator);
    seated.forEach(releaseSeat);
    for (const operator of rows("members.info").map(operatorOf).sort()) {
      if (operator && !seated.includes(operator) && ruledOperators().includes(operator)) {
        reserveSeat(operator);
      }
    }
  });
}
