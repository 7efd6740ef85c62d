package loans

import (
	"crypto/sha256"
	"io/fs"
	"strings"
	"testing"

	"concordat/js-apps/api"
	"concordat/js-apps/apptest"
	"concordat/tests/fixture"
)

func TestTheDebtsAtAllBanksDecide(t *testing.T) {
	a := apptest.New(t, App())
	a.SetModel("loan-risk", fixture.Must(fs.ReadFile(App(), "models/loan-risk.onnx"))(t))
	const loan = `{"customer":"c 1","amount":20000,"income":50000}`
	for _, step := range []struct {
		bank, method, target, body string
		status                     int
		says                       string
	}{
		{"a", "PUT", "/loans/1", loan, 200, `"decision":"granted"`},
		{"a", "PUT", "/loans/1", loan, 409, "is decided"},
		{"b", "PUT", "/debts/c%201", `{"debt":70000,"late_payments":0}`, 204, ""},
		{"a", "PUT", "/loans/2", loan, 200, `"decision":"granted"`},
		{"c", "PUT", "/debts/c%201", `{"debt":70000,"late_payments":0}`, 204, ""},
		{"a", "PUT", "/loans/3", loan, 200, `"declined","reason":"the debts at all banks`},
		{"c", "PUT", "/debts/c%201", `{"debt":0,"late_payments":5}`, 204, ""},
		{"a", "PUT", "/loans/4", loan, 200, `"declined","reason":"payments were late"`},
		{"a", "GET", "/loans/3", "", 200, "the debts at all banks"},
		{"b", "GET", "/loans/3", "", 404, "no such loan"},
		{"a", "PUT", "/loans/5", `{"customer":"c","amount":1,"income":0}`, 400, "an income above 0"},
		{"a", "PUT", "/debts/c", `{"debt":-1,"late_payments":0}`, 400, "whole numbers"},
	} {
		r := a.Do(apptest.Request{
			Method: step.method, Target: step.target, Body: step.body,
			Caller: &api.Caller{Policy: "user_cert", ID: "renewed", Account: step.bank},
		})
		if r.Status != step.status || !strings.Contains(r.Text(), step.says) {
			t.Fatalf("%+v: %d %s", step, r.Status, r.Text())
		}
		if step.method == "PUT" && step.status == 200 && *r.Claims != sha256.Sum256(r.Body) {
			t.Errorf("%+v: the claims digest is not that of the decision", step)
		}
	}
}
