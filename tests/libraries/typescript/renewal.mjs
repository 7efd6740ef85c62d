// Writes from four workers, and prints each answer until a call fails: renewal.mjs URL CA CERT KEY.
import { readFileSync } from "node:fs";
import { connect } from "concordat";

const [url, ca, certFile, keyFile] = process.argv.slice(2);
const bank = connect(url, readFileSync(ca), { certFile, keyFile });

await Promise.all(
  Array.from({ length: 4 }, async () => {
    for (;;) console.log((await bank.submit("POST", "/app/call")).text());
  }),
);
