//go:build integration

package dev

import (
	"crypto/tls"
	"net/http"
	"strings"
	"testing"

	"concordat/ledger/answer"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestInspectComparesProvenAnswers(t *testing.T) {
	w := startDev(t)
	w.writeSource("dist/src/note.js", `export function put(request) {
		ccf.kv["notes"].set(ccf.strToBuf("a"), ccf.strToBuf("b"))
		ccf.rpc.setClaimsDigest(ccf.crypto.digest("SHA-256", ccf.strToBuf("b")))
		return {statusCode: Number(request.params.id), body: request.query ? ccf.crypto.generateAesKey(128) : "fixed"}
	}`)
	w.writeSource("dist/app.json",
		strings.ReplaceAll(endpoints, `["no_auth"]`, `["user_cert"], "provable": true`))
	file := func(name string) []byte { return fixture.File(t, w.workspace, "sandbox_common", name) }
	identity := fixture.Must(tls.X509KeyPair(file("user0_cert.pem"), file("user0_privk.pem")))(t)
	user := service.HTTP(t, file("service_cert.pem"), []tls.Certificate{identity})
	prove := func(id string) *service.Reply {
		return service.Send(t, user, http.MethodPut, w.url+"/app/note/"+id,
			http.Header{"X-Concordat-Wait": {answer.Wait}}, "")
	}
	service.Wait(t, "the provable application", func() bool { return prove("200").Body == "fixed" })
	for id, want := range map[string]string{
		"200": "same: ", "409": "same: ", "409?random": "response digest",
	} {
		_, out, errs := w.inspect("--inspect", prove(id).TxID().String())
		fixture.Contains(t, out+errs, want)
	}
}
