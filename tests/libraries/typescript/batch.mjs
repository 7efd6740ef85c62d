// Writes entries, some at a time: batch.mjs URL KEYS CALLS AT_ONCE.
import { readFileSync } from "node:fs";
import { connect } from "concordat";

const [url, keys] = process.argv.slice(2);
const [calls, atOnce] = process.argv.slice(4).map(Number);
const names = ["ca_cert", "user0_cert", "user0_privk"];
const [ca, cert, key] = names.map((name) => readFileSync(`${keys}/${name}.pem`));
const bank = connect(url, ca, { cert, key });

await Promise.all(
  Array.from({ length: atOnce }, async (_, first) => {
    for (let i = first; i < calls; i += atOnce) await bank.submit("PUT", `/app/entries/${i}`, i);
  }),
);
