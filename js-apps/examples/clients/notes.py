"""Writes a note, verifies that the ledger has the write, and reads the note."""

import concordat

folder = "workspace/sandbox_common/"
trusted = folder + "service_cert.pem"
user = concordat.Certificate(folder + "user0_cert.pem", folder + "user0_privk.pem")
with concordat.connect("https://127.0.0.1:8000", trusted, user) as service:
    result = service.submit("PUT", "/app/notes/1", {"text": "pay the rent"})
    print(result.status, concordat.verify(result.proof, trusted).transaction_id)
    print(service.read("/app/notes/1").json())
