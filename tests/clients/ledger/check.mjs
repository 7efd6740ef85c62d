// Uses a ledger with Azure's client for JavaScript: check.mjs PACKAGES EARLIER, where PACKAGES is
// the folder with node_modules, and EARLIER the number of runs before. The variables are those of
// check.py. The client asks Azure only in getLedgerIdentity, which is not called here.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

const sdk = createRequire(`${process.argv[2]}/`)("@azure-rest/confidential-ledger");
const earlier = Number(process.argv[3]);
const { LEDGER_URL, LEDGER_CERT = "", LEDGER_USER = "", LEDGER_TOKEN } = process.env;
const [serviceCert, userPEM] = [LEDGER_CERT, LEDGER_USER].map((name) => readFileSync(name, "utf8"));

const user = sdk.default(LEDGER_URL, serviceCert, { tlsOptions: { cert: userPEM, key: userPEM } });
const bearer = sdk.default(LEDGER_URL, serviceCert, {
  getToken: async () => ({ token: LEDGER_TOKEN, expiresOnTimestamp: Date.now() + 3_600_000 }),
});

/** @param {any} response */
function expected(response) {
  assert.ok(!sdk.isUnexpected(response), JSON.stringify(response.body));
  return response;
}

/**
 * @param {any} client
 * @param {string} collectionId
 */
function collectionOf(client, collectionId) {
  const queryParameters = { collectionId };
  return {
    /** @param {string} contents */
    async write(contents) {
      const request = { contentType: "application/json", body: { contents }, queryParameters };
      const response = expected(await client.path("/app/transactions").post(request));
      return response.headers["x-ms-ccf-transaction-id"];
    },
    /** @param {string[]} path */
    async read(...path) {
      for (;;) {
        const { body } = expected(await client.path(...path).get({ queryParameters }));
        if (body.state !== "Loading" && body.state !== "Pending") return body;
      }
    },
    /** @param {string} path */
    async list(path) {
      const first = expected(await client.path(path).get({ queryParameters }));
      const items = [];
      for await (const item of sdk.paginate(client, first)) items.push(item);
      return items;
    },
  };
}

for (const [name, client] of Object.entries({ user, bearer })) {
  const collectionId = `R&D of the ${name}`;
  const { write, read, list } = collectionOf(client, collectionId);
  const contents = `entry ${earlier} ✓`;
  const transactionId = await write(contents);
  const one = "/app/transactions/{transactionId}";
  assert.equal((await read(`${one}/status`, transactionId)).state, "Committed");
  const entry = { collectionId, contents, transactionId };
  assert.deepEqual(await read("/app/transactions/current"), entry);

  const entries = await list("/app/transactions");
  assert.deepEqual(entries.slice(earlier), [entry]);
  assert.deepEqual((await read(one, entries[0].transactionId)).entry, entries[0]);
  const { receipt } = await read(`${one}/receipt`, transactionId);
  assert.ok(receipt.leafComponents.commitEvidence.startsWith(`ce:${transactionId}:`));
  assert.ok((await list("/app/collections")).some((c) => c.collectionId === collectionId));

  // isUnexpected ignores the method here, and takes each 200 for an error.
  const other = client.path("/app/users/{userId}", "1".repeat(36));
  const patch = { contentType: "application/merge-patch+json", body: { assignedRole: "Reader" } };
  assert.equal((await other.patch(patch)).status, "200");
  assert.equal((await other.get()).body.assignedRole, "Reader");
  assert.equal((await other.delete()).status, "204");
  assert.equal((await other.get()).body.error.code, "ResourceNotFound");

  assert.equal((await list("/app/governance/members")).length, 1);
  assert.match((await read("/app/governance/constitution")).script, /function resolve/);
  const { currentNodeId, enclaveQuotes } = await read("/app/enclaveQuotes");
  assert.equal(enclaveQuotes[currentNodeId].nodeId, currentNodeId);
}

const long = collectionOf(user, "a&b");
for (let round = 0; earlier === 0 && round < 143; round++) {
  await Promise.all(Array.from({ length: 7 }, () => long.write("one more than a page")));
}
const ids = (await long.list("/app/transactions")).map((entry) => entry.transactionId);
assert.deepEqual([ids.length, new Set(ids).size], [1001, 1001]);
