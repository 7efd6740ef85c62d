// Package goloans has the routes of the sample js-apps/loans in Go, to test how such an application
// asks a model. Unlike that sample, it is not confidential and limits no questions.
package goloans

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"concordat/node/app"
)

// maxRisk is the risk of default above which a loan is declined.
const maxRisk = 0.2

// maxAmount bounds every number, so that no sum overflows.
const maxAmount = 1e12

// Decisions count another bank's figures as 0, as one of these, or as 4, 16, 64... times that.
const lowestDebtBand, lowestLateBand = 5000, 2

// reasons are in the order of the model's features.
var reasons = []string{
	"the amount is high for the income",
	"the debts at all banks are high for the income",
	"payments were late",
}

var (
	debts     = app.NewMap("loans.debts", app.String, app.JSONOf[map[string]debt]()) // by bank
	decisions = app.NewMap("loans.decisions", app.String, app.Bytes)
)

type debt struct {
	Customer string `path:"customer" json:"-"`
	Debt     uint64 `json:"debt"`
	Late     uint64 `json:"late_payments"`
}

type loan struct {
	Customer string `json:"customer"`
	Amount   uint64 `json:"amount"`
	Income   uint64 `json:"income"`
}

type decision struct {
	Decision string `json:"decision"`
	Reason   string `json:"reason"`
	// Inference is only the digest: with the claims themselves a bank could guess the debts at the
	// others.
	Inference string `json:"inference"`
}

// Build registers the endpoints. Each bank is a user.
func Build(a *app.App) error {
	bank := app.Auth(app.UserCert)
	app.JSON(a, "PUT", "/debts/{customer}", reportDebt, bank, app.Idempotent())
	app.JSON(a, "PUT", "/loans/{id}", decideLoan, bank, app.Idempotent(),
		app.AfterCommitWithReceipt(app.ReceiptJSON))
	a.Handle("GET", "/loans/{id}", readDecision, bank, app.ReadOnly())
	return nil
}

func invalidInput(message string) error {
	return app.Errorf(http.StatusBadRequest, app.CodeInvalidInput, "%s", message)
}

// reportDebt stores what a customer owes the calling bank.
func reportDebt(c *app.Ctx, d debt) (app.None, error) {
	if max(d.Debt, d.Late) > maxAmount {
		return app.None{}, invalidInput("debt and late_payments are whole numbers from 0 to 10^12")
	}
	all, ok, err := debts.Get(c, d.Customer)
	if err != nil {
		return app.None{}, err
	}
	if !ok {
		all = map[string]debt{}
	}
	all[c.Caller().Account] = d
	return app.None{}, debts.Put(c, d.Customer, all)
}

// decideLoan scores a loan, and writes the decision in the same transaction.
func decideLoan(c *app.Ctx, l loan) (*decision, error) {
	if l.Income == 0 || max(l.Amount, l.Income) > maxAmount {
		return nil, invalidInput("want a customer, an amount, and an income above 0")
	}
	if _, decided, err := decisions.Get(c, decisionKey(c)); err != nil {
		return nil, err
	} else if decided {
		return nil, app.Errorf(http.StatusConflict, "AlreadyDecided",
			"this loan is decided: read the decision with GET")
	}
	features, err := computeFeatures(c, l)
	if err != nil {
		return nil, err
	}
	d, err := scoreLoan(c, features)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(d)
	if err != nil {
		return nil, err
	}
	c.SetClaims(sha256.Sum256(text))
	return d, decisions.Put(c, decisionKey(c), text)
}

func computeFeatures(c *app.Ctx, l loan) ([]float32, error) {
	all, _, err := debts.Get(c, l.Customer)
	var sum debt
	for bank, d := range all {
		if bank != c.Caller().Account {
			d.Debt, d.Late = roundUp(d.Debt, lowestDebtBand), roundUp(d.Late, lowestLateBand)
		}
		sum.Debt, sum.Late = sum.Debt+d.Debt, sum.Late+d.Late
	}
	share := func(n uint64) float32 { return float32(float64(n) / float64(l.Income)) }
	return []float32{share(l.Amount), share(sum.Debt), float32(sum.Late)}, err
}

func roundUp(n, band uint64) uint64 {
	if n == 0 {
		return 0
	}
	for band < n {
		band *= 4
	}
	return band
}

// scoreLoan asks for the risk of a loan, and for its risk without each feature: the lowest names
// the reason.
func scoreLoan(c *app.Ctx, features []float32) (*decision, error) {
	rows := slices.Repeat(features, 4)
	for k := range features {
		rows[3*(k+1)+k] = 0
	}
	input, err := app.NewTensor([]int{4, 3}, rows)
	if err != nil {
		return nil, err
	}
	answer, err := c.Infer("loan-risk", app.Tensors{"features": input}, "probabilities")
	if err != nil {
		return nil, err
	}
	p := app.Elements[float32](answer.Outputs["probabilities"])
	if len(p) != 8 {
		return nil, fmt.Errorf("the model gave %d probabilities: want two for each row", len(p))
	}
	d := &decision{
		"granted", "the risk is low", fmt.Sprintf("%x", sha256.Sum256([]byte(answer.Claims))),
	}
	if without := []float32{p[3], p[5], p[7]}; p[1] > maxRisk {
		d.Decision, d.Reason = "declined", reasons[slices.Index(without, slices.Min(without))]
	}
	return d, nil
}

// readDecision returns a decision of the calling bank, as its receipt binds it.
func readDecision(c *app.Ctx) error {
	text, ok, err := decisions.Get(c, decisionKey(c))
	if err != nil {
		return err
	}
	if !ok {
		return app.Errorf(http.StatusNotFound, app.CodeResourceNotFound, "this bank has no such loan")
	}
	return c.Respond(http.StatusOK, "application/json", text)
}

func decisionKey(c *app.Ctx) string { return c.Caller().Account + "/" + c.Param("id") }
