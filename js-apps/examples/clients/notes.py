"""Writes a note and reads it, over one connection."""

import http.client
import json
import ssl

folder = "workspace/sandbox_common/"
tls = ssl.create_default_context(cafile=folder + "service_cert.pem")
tls.load_cert_chain(folder + "user0_cert.pem", folder + "user0_privk.pem")
node = http.client.HTTPSConnection("127.0.0.1", 8000, context=tls)
node.request("PUT", "/app/notes/1", body=json.dumps({"text": "pay the rent"}))
response = node.getresponse()
response.read()
print(response.status, response.headers["x-ms-ccf-transaction-id"])
node.request("GET", "/app/notes/1")
print(json.load(node.getresponse()))
