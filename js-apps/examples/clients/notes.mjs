// Writes a note. Node's fetch takes certificates from an Agent, which also reuses connections.
import { readFileSync } from "node:fs";
import { Agent, fetch } from "undici";

/** @param {string} name */
const pem = (name) => readFileSync(`workspace/sandbox_common/${name}.pem`);
const dispatcher = new Agent({
  connect: { ca: pem("service_cert"), cert: pem("user0_cert"), key: pem("user0_privk") },
});
const response = await fetch("https://127.0.0.1:8000/app/notes/1", {
  method: "PUT",
  body: JSON.stringify({ text: "pay the rent" }),
  dispatcher,
});
console.log(response.status, response.headers.get("x-ms-ccf-transaction-id"));
