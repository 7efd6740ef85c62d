// Makes 5,000 rows, sorts them by two columns, and sums them by group.

export function run() {
  let seed = 1;
  const next = () => (seed = (seed * 48271) % 2147483647);
  const rows = Array.from({ length: 5000 }, (_, id) => ({
    id,
    account: "acct-" + (next() % 200),
    cents: next() % 100000,
  }));
  rows.sort((a, b) => (a.account < b.account ? -1 : a.account > b.account ? 1 : b.cents - a.cents));
  /** @type {Map<string, {n: number, sum: number}>} */
  const groups = new Map();
  for (const row of rows) {
    let group = groups.get(row.account);
    if (!group) groups.set(row.account, (group = { n: 0, sum: 0 }));
    group.n++;
    group.sum += row.cents;
  }
  return { body: [...groups].sort((a, b) => b[1].sum - a[1].sum).slice(0, 10) };
}
