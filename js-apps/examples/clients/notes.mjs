// Writes a note, waits for its commit, and verifies the receipt.
import { readFileSync } from "node:fs";
import { connect, verify } from "concordat";

const names = ["service_cert", "user0_cert", "user0_privk"];
const [ca, cert, key] = names.map((name) => readFileSync(`workspace/sandbox_common/${name}.pem`));
const notes = connect(["https://127.0.0.1:8000"], ca, { cert, key });
const result = await notes.submit("PUT", "/app/notes/1", { text: "pay the rent" });
console.log(result.status, (await verify(result.proof, ca)).transactionId);
