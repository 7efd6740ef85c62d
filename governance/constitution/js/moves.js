// A node takes its seat to another address (beyond CCF).
// This file needs only the names that files written for CCF use, so it can follow any
// constitution: `concordat gov constitution --upgrade` adds it to that of a service.
/// <reference path="names.d.ts" />
/// <reference path="moves.d.ts" />
/* global actions, Action, getSingletonKvKey */
{
  const host = () => /** @type {MovesHost} */ (/** @type {unknown} */ (ccf));
  const moves = () => host().kv["public:ccf.gov.nodes.moves"];
  const ADDRESSES = ["from", "address", "peer_address"];
  const ADDRESS = /^([a-z0-9][a-z0-9._-]{0,252}|\[[0-9a-f:.]{2,45}\]):([1-9][0-9]{0,4})$/;
  const LAST_PORT = 65535;

  /** @type {(value: unknown) => string} */
  const plain = (value) => (typeof value === "string" ? value.toLowerCase() : "");

  /** @type {(args: Record<string, unknown>) => string} */
  const operatorOf = (args) => plain(args.operator).replace(/[\s:]/g, "");

  /** @type {(args: Record<string, unknown>, addresses: string[]) => void} */
  const checkForm = (args, addresses) => {
    const other = Object.keys(args).find((name) => !["operator", ...addresses].includes(name));
    if (other !== undefined) {
      throw new Error(`there is no argument ${other}`);
    }
    if (!/^[0-9a-f]{64}$/.test(operatorOf(args))) {
      throw new Error("operator must be the id of an operator's certificate");
    }
    for (const name of addresses) {
      const parts = ADDRESS.exec(plain(args[name]));
      if (parts === null || Number(parts[2]) > LAST_PORT || ["0.0.0.0", "[::]"].includes(parts[1])) {
        throw new Error(`${name} must be the HOST:PORT at which others reach the node`);
      }
    }
  };

  /** @type {<T>(table: MovesTable<T>) => [string, T][]} */
  const rowsOf = (table) => {
    /** @type {[string, never][]} */
    const rows = [];
    table.forEach((row, key) => rows.push([ccf.bufToStr(key), host().bufToJsonCompatible(row)]));
    return rows;
  };

  /** @type {(at?: MovesInterface) => string} */
  const published = (at) => plain(at?.published_address || at?.bind_address);

  // The seats of trusted nodes, and the vacant ones.
  const listSeats = () =>
    [
      ...rowsOf(host().kv["public:ccf.gov.nodes.info"]).map(([, node]) => node),
      ...rowsOf(host().kv["public:ccf.gov.nodes.vacant_seats"]).flatMap(([, seat]) => seat.node ?? []),
    ]
      .filter((node) => node.status === "Trusted")
      .map((node) => ({
        operator: node.operator,
        rpc: Object.values(node.rpc_interfaces ?? {}).map(published),
        peer: published(node.node_to_node_interface),
      }));

  /** @type {(operator: string, move: MovesRow) => void} */
  const checkPossible = (operator, move) => {
    const row = host().kv["public:ccf.gov.nodes.replacement"].get(getSingletonKvKey());
    /** @type {{operators: string[]} | undefined} */
    const rule = row && host().bufToJsonCompatible(row);
    if (rule === undefined || (rule.operators.length > 0 && !rule.operators.includes(operator))) {
      throw new Error("a move needs automatic node replacement for its operator: vote set_node_replacement first");
    }
    const seats = listSeats();
    /** @type {(id: string, at: string) => (typeof seats)[0] | undefined} */
    const seatOf = (id, at) => seats.find((seat) => seat.operator === id && seat.rpc.includes(at));
    const own = seatOf(operator, move.from);
    if (own === undefined) {
      throw new Error(`that operator has no seat at ${move.from}`);
    }
    if (own.rpc.includes(move.address) && own.peer === move.peer_address) {
      throw new Error(`the node is at ${move.address} already`);
    }
    const taken = [
      ...seats.filter((seat) => seat !== own).flatMap((seat) => [...seat.rpc, seat.peer]),
      ...rowsOf(moves())
        .filter(([id, other]) => id !== operator && seatOf(id, other.from) !== undefined)
        .flatMap(([, other]) => [other.address, other.peer_address]),
    ].find((at) => at === move.address || at === move.peer_address);
    if (taken !== undefined) {
      throw new Error(`${taken} is the address of another node: name a free one`);
    }
  };

  actions.set(
    "move_node",
    new Action(
      (args = {}) => {
        checkForm(args, ADDRESSES);
        if (plain(args.address) === plain(args.peer_address)) {
          throw new Error("peer_address must differ from address");
        }
      },
      (args = {}) => {
        const move = { from: plain(args.from), address: plain(args.address), peer_address: plain(args.peer_address) };
        checkPossible(operatorOf(args), move);
        moves().set(ccf.strToBuf(operatorOf(args)), host().jsonCompatibleToBuf(move));
      },
    ),
  );

  actions.set(
    "cancel_node_move",
    new Action(
      (args = {}) => checkForm(args, []),
      (args = {}) => moves().delete(ccf.strToBuf(operatorOf(args))),
    ),
  );
}
