package loans

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/sample"
)

func TestTheDebtsAtAllBanksDecide(t *testing.T) {
	a := sample.Start(t, App())
	fixture.Check(t, a.SetModel("loan-risk", fixture.Must(fs.ReadFile(App(), "models/loan-risk.onnx"))(t)))
	const loan = `{"customer":"c 1","amount":20000,"income":50000}`
	for n, step := range []struct {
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
		renewed := a.AddUser(fmt.Sprint(step.bank, n), "null") // a bank's account outlasts its certificates
		a.Put("public:ccf.gov.users.accounts", renewed.ID, step.bank)
		r := a.Expect(renewed, step.status, step.method, step.target, step.body)
		fixture.Contains(t, r.Body, step.says)
		if step.method == "PUT" && step.status == 200 {
			decision := a.Expect(renewed, 200, "GET", step.target, "")
			fixture.Equal(t, r.Claims, sha256.Sum256(decision.Body), step)
		}
	}
}

func TestAQuestionCountsAlthoughItsRunFails(t *testing.T) {
	a := sample.Start(t, App()) // without its model
	bank, loan := a.AddUser("a", "null"), `{"customer":"c","amount":1,"income":1}`
	for range 10 {
		a.Expect(bank, 500, "PUT", "/loans/1", loan)
	}
	a.Expect(bank, 429, "PUT", "/loans/1", loan)
}
