// An organisation changes its member key, recovery key and operator key, and keeps its vote, its
// share and its nodes (beyond CCF). It has the old keys, and attests that nobody else has them.
// This file needs only the names that files written for CCF use, so it can follow any
// constitution: `concordat gov constitution --upgrade` adds it to that of a service.
/// <reference path="names.d.ts" />
/// <reference path="organisations.d.ts" />
/* global actions, Action, getSingletonKvKey, invalidateOtherOpenProposals */
{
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

  // Integers beyond 2**53 stay as they are written, so that a row that is stored again has them.
  /** @type {Organisations.Reviver} */
  const keepExact = (_, value, context) =>
    /^-?\d{16,}$/.test(context?.source ?? "") && !Number.isSafeInteger(value)
      ? /** @type {Organisations.RawJSON} */ (/** @type {unknown} */ (JSON)).rawJSON(context?.source)
      : value;

  /** @type {Organisations.Edit} */
  const editRow = (name, key, change) => {
    const row = table(name).get(keyOf(key));
    if (row !== undefined) {
      const before = JSON.parse(ccf.bufToStr(row), keepExact);
      table(name).set(keyOf(key), ccf.strToBuf(JSON.stringify({ ...before, ...change(before) })));
    }
  };

  const ruledOperators = () => get("nodes.replacement")?.operators ?? [];

  /**
   * With the operator of somebody else, the organisation would take their nodes.
   * @type {(member: string, operator: string, recoveryKey: string) => void}
   */
  const checkKeysAreNew = (member, operator, recoveryKey) => {
    const known = [
      ...rows("members.info").flatMap((other) => [other.id, other.member_data?.operator_id]),
      ...[...rows("nodes.info").filter(({ status }) => status === "Trusted"), ...rows("nodes.vacant_seats")].map((seat) => seat.operator),
      ...ruledOperators(),
    ];
    let used = member === operator || known.includes(member) || known.includes(operator);
    table("members.encryption_public_keys").forEach((key) => {
      used ||= plain(ccf.bufToStr(key)) === plain(recoveryKey);
    });
    if (used) {
      throw new Error("the service knows a key of this card already: make a new card");
    }
  };

  /**
   * Gives all that an operator has to its next key. A node that waits was warranted by the old one.
   * @type {(old: string, next: string, proposalId: string) => void}
   */
  const handOverSeats = (old, next, proposalId) => {
    for (const { id, status } of rows("nodes.info").filter((node) => node.operator === old)) {
      if (status === "Trusted") {
        editRow("nodes.info", id, () => ({ operator: next }));
      } else if (status === "Pending") {
        action("remove_node").apply({ node_id: id }, proposalId);
      }
    }
    for (const { id } of rows("nodes.vacant_seats").filter((seat) => seat.operator === old)) {
      editRow("nodes.vacant_seats", id, ({ node }) => ({ operator: next, node: node && { ...node, operator: next } }));
    }
    for (const name of ["nodes.vacant_seats", "nodes.reserved_seats", "nodes.moves"]) {
      const row = table(name).get(keyOf(old));
      if (row !== undefined) {
        table(name).delete(keyOf(old));
        table(name).set(keyOf(next), row);
      }
    }
    if (ruledOperators().includes(old)) {
      editRow("nodes.replacement", undefined, ({ operators }) => ({ operators: operators.map((id) => (id === old ? next : id)) }));
    }
  };

  /**
   * The member signed the proposal with its old key, and so attests that its old keys are still
   * its own. A thief who has that key can claim the same: the others compare the new card with it.
   * @type {(id: string, proposalId: string) => Organisations.Member & { operator: string }}
   */
  const findRotator = (id, proposalId) => {
    const member = get("members.info", id);
    if (member?.status !== "Active" || get("proposals_info", proposalId)?.proposer_id !== id) {
      throw new Error("only an active member itself can propose to rotate its keys: for lost ones, run `concordat gov admit --replaces`");
    }
    const operator = member.member_data?.operator_id;
    if (typeof operator !== "string") {
      throw new Error(`member ${id} has no record, so its nodes are unknown: run \`concordat gov record\``);
    }
    if (operator !== "" && rows("members.info").some((other) => other.id !== id && other.member_data?.operator_id === operator)) {
      throw new Error("the record of another member has the same operator: correct it first");
    }
    return { ...member, operator };
  };

  /** @type {Action["apply"]} */
  const rotate = (args, proposalId) => {
    const { name, cert, encryption_pub_key, operator_cert } = /** @type {Organisations.Admission} */ (args);
    const [old, next, operator_id] = [plain(args?.member_id), host().pemToId(cert), host().pemToId(operator_cert)];
    if (get("service.info")?.status !== "Open") {
      throw new Error("an organisation can rotate its keys only while the service is open");
    }
    const { operator, member_data, recovery_role } = findRotator(old, proposalId);
    if (name !== member_data?.name) {
      throw new Error(`the card has the name ${name}, and the organisation ${member_data?.name}: make one with that`);
    }
    checkKeysAreNew(next, operator_id, encryption_pub_key);
    const hasShare = table("members.encryption_public_keys").has(keyOf(old));
    const data = JSON.parse(ccf.bufToStr(/** @type {ArrayBuffer} */ (table("members.info").get(keyOf(old)))), keepExact).member_data;
    // The removal of a member who is not active demands no threshold of the others.
    editRow("members.info", old, () => ({ status: "Accepted" }));
    action("remove_member").apply({ member_id: old }, proposalId);
    editRow("members.former", old, () => ({ why: "rotated", successor: next }));
    for (const user_id of [old, operator].filter((id) => table("users.certs").has(keyOf(id)))) {
      action("remove_user").apply({ user_id }, proposalId);
    }
    const share = hasShare ? { encryption_pub_key, recovery_role } : {};
    const record = operator === "" ? {} : { operator_id, operator_cert };
    action("set_member").apply({ cert, ...share, member_data: { ...data, ...record } }, proposalId);
    editRow("members.info", next, () => ({ status: "Active" }));
    if (operator !== "") {
      handOverSeats(operator, operator_id, proposalId);
    }
    if (hasShare) {
      host().node.triggerLedgerRekey();
    }
    // An open proposal may name the old keys, and would miss the organisation.
    invalidateOtherOpenProposals(proposalId);
  };

  actions.set(
    "rotate_organisation_keys",
    new Action(({ member_id, ...card } = {}) => {
      const other = Object.keys(card).find((name) => !["name", "cert", "encryption_pub_key", "operator_cert"].includes(name));
      if (other !== undefined) {
        throw new Error(`there is no argument ${other}`);
      }
      action("expel_organisation").validate({ member_id });
      action("admit_organisation").validate(card);
    }, rotate),
  );
}
