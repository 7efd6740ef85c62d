//go:build integration

package dev

import (
	"net/http"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestInspectHasTheRuntimeOfTheEndpoint(t *testing.T) {
	w := startDev(t)
	w.writeSource("dist/src/note.js", `export async function put(request) {
		const { host } = await new URL(request.body.text());
		ccf.kv["notes"].set(ccf.strToBuf("host"), new TextEncoder().encode(host).buffer);
		return { body: host };
	}`)
	w.waitMatch(`deployed in `)
	w.writeSource("dist/app.json", strings.NewReplacer(`"endpoints"`, `"web_globals": true, "endpoints"`,
		`"mode"`, `"await_promise": true, "mode"`).Replace(endpoints))
	w.waitMatch(`app.json.*deployed in `)
	_, host, txid := w.call(http.MethodPut, "/app/note/7", "https://Bücher.example")
	fixture.Equal(t, host, "xn--bcher-kva.example")
	_, out, errs := w.inspect("--inspect", txid)
	fixture.Contains(t, out+errs, "same: it wrote what the ledger holds")
}
