// Compares a table and its indexes with a list of rows, through changes of the schema.
import { assert, test } from "concordat:test";

const INDEXES = [
  { byAmount: ["shop", "euros"] }, { byOpen: ["open", "code"] },
  { byAmount: ["shop", "cents"], byOpen: ["open", "code"] },
  { byAmount: ["shop", "cents"], byCode: ["code"] },
];
const CONVERT = [
  null, (row) => row, ({ euros, ...row }) => ({ ...row, cents: euros * 100 }),
  (row) => ({ ...row, cents: 0 - row.cents }),
];
const order = (a, b) => (a < b ? -1 : Number(a > b));

class Run {
  rows = [];
  version = 0;

  constructor(service, seed) {
    this.user = service.user("clerk");
    this.seed = seed;
  }

  below(n) {
    this.seed = (this.seed * 48271) % 2147483647;
    return this.seed % n;
  }

  value(column) {
    const amount = (this.below(17) - 8) / 2;
    return {
      shop: ["a", "b"][this.below(2)], id: this.below(400) - 200, open: this.below(2) > 0,
      code: ["", "a", "a\0", "é"][this.below(4)] + (this.below(3) ? this.below(99) : ""),
      euros: amount, cents: amount * 100,
    }[column];
  }

  send(...calls) {
    return this.user.call("POST", "/app/orders", { body: calls }).json();
  }

  write(count) {
    const names = ["shop", "id", "code", "open", this.version < 2 ? "euros" : "cents"];
    const calls = Array.from({ length: count }, () => {
      const row = Object.fromEntries(names.map((name) => [name, this.value(name)]));
      row.code = row.code.replace(/\0.*/, "\0");
      return ["", this.below(5) ? "put" : "delete", row];
    });
    this.send(...calls).forEach((result, i) => this.apply(calls[i], result));
  }

  apply([, method, row], result) {
    const old = this.rows.find((r) => r.shop === row.shop && r.id === row.id);
    const needsIndex = method === "put" && this.version === 3 && old?.code !== row.code;
    if (needsIndex && result === 503 && this.isFilling) return;
    const isDuplicate = needsIndex && this.rows.some((r) => r.code === row.code);
    assert.equal(result, isDuplicate ? 409 : null, JSON.stringify(row));
    if (isDuplicate) return;
    this.rows = this.rows.filter((r) => r !== old).concat(method === "put" ? [row] : []);
  }

  /** Pages through a random part of an index, or of the table if that is "". */
  read(index) {
    const columns = INDEXES[this.version][index] ?? ["shop", "id"];
    const [first, last] = [columns.slice(0, -1), columns.at(-1)];
    const where = Object.fromEntries(first.map((name) => [name, this.value(name)]));
    const bound = () => (this.below(2) && last !== "code" ? this.value(last) : undefined);
    const options = { from: bound(), to: bound(), reverse: this.below(2) > 0 };
    const want = this.rows.filter((row) => first.every((name) => row[name] === where[name]) &&
      !(row[last] < options.from) && !(row[last] > options.to))
      .sort((a, b) => order(a[last], b[last]) * (options.reverse ? -1 : 1));
    const got = [];
    const limit = 1 + this.below(90);
    for (let after; ; ) {
      const [page] = this.send([index, "page", where, { ...options, limit, after }]);
      if (page === 503 && index && this.isFilling) return;
      assert.ok(page.rows?.length === limit || (page.rows && !page.next), JSON.stringify(page));
      got.push(...page.rows);
      if (!(after = page.next)) break;
    }
    assert.deepEqual(got.map((row) => row[last]), want.map((row) => row[last]));
    const texts = (rows) => rows.map((r) => JSON.stringify(Object.entries(r).sort())).sort();
    assert.deepEqual(texts(got), texts(want));
    assert.deepEqual(this.send([index, "list", where, options])[0], got);
  }

  readAll() {
    for (const index of ["", ...Object.keys(INDEXES[this.version])]) this.read(index);
  }
}

for (const [seed, rows] of [[1, 40], [2, 900], [3, 900], [4, 300]]) {
  test(`seed ${seed} with ${rows} writes`, (service) => {
    const run = new Run(service, seed * 7919);
    run.write(rows);
    for (; run.version < 4; run.version++) {
      if (run.version > 0) {
        service.deploy(`test/v${run.version}`);
        run.rows = run.rows.map(CONVERT[run.version]);
        run.isFilling = true;
      }
      for (let round = 0; round < 4; round++) {
        run.readAll();
        run.write(20);
        // With an odd seed the next version comes while an index is still being filled.
        if (round === 1 && (seed % 2 === 0 || run.version === 3)) {
          assert.ok(service.advanceTime(0).every((job) => job.done));
          run.isFilling = false;
        }
      }
    }
  });
}
