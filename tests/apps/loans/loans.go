// Package loans is the sample js-apps/loans in Go: banks decide on loans with what all of them know
// about a customer. No bank sees the books of another, nor the model.
package loans

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"concordat/node/app"
)

// limit is the risk of default above which a loan is declined.
const limit = 0.2

// most bounds every number, so that no sum overflows.
const most = 1e12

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
	app.JSON(a, "PUT", "/debts/{customer}", report, bank)
	app.JSON(a, "PUT", "/loans/{id}", decide, bank, app.AfterCommitWithReceipt(app.ReceiptJSON))
	a.Handle("GET", "/loans/{id}", read, bank, app.ReadOnly())
	return nil
}

func invalid(message string) error {
	return app.Errorf(http.StatusBadRequest, app.CodeInvalidInput, "%s", message)
}

// report keeps what a customer owes the calling bank.
func report(c *app.Ctx, d debt) (app.None, error) {
	if max(d.Debt, d.Late) > most {
		return app.None{}, invalid("debt and late_payments are whole numbers from 0 to 10^12")
	}
	all, ok, err := debts.Get(c, d.Customer)
	if err != nil {
		return app.None{}, err
	}
	if !ok {
		all = map[string]debt{}
	}
	all[c.Caller().ID] = d
	return app.None{}, debts.Put(c, d.Customer, all)
}

// decide scores a loan, and writes the decision in the same transaction.
func decide(c *app.Ctx, l loan) (*decision, error) {
	if l.Income == 0 || max(l.Amount, l.Income) > most {
		return nil, invalid("want a customer, an amount, and an income above 0")
	}
	if _, decided, err := decisions.Get(c, keyOf(c)); err != nil {
		return nil, err
	} else if decided {
		return nil, app.Errorf(http.StatusConflict, "AlreadyDecided",
			"this loan is decided: read the decision with GET")
	}
	features, err := featuresOf(c, l)
	if err != nil {
		return nil, err
	}
	d, err := score(c, features)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(d)
	if err != nil {
		return nil, err
	}
	c.SetClaims(sha256.Sum256(text))
	return d, decisions.Put(c, keyOf(c), text)
}

func featuresOf(c *app.Ctx, l loan) ([]float32, error) {
	all, _, err := debts.Get(c, l.Customer)
	var sum debt
	for _, d := range all {
		sum.Debt, sum.Late = sum.Debt+d.Debt, sum.Late+d.Late
	}
	share := func(n uint64) float32 { return float32(float64(n) / float64(l.Income)) }
	return []float32{share(l.Amount), share(sum.Debt), float32(sum.Late)}, err
}

// score asks for the risk of a loan, and for its risk without each feature: the lowest names the
// reason.
func score(c *app.Ctx, features []float32) (*decision, error) {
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
	if without := []float32{p[3], p[5], p[7]}; p[1] > limit {
		d.Decision, d.Reason = "declined", reasons[slices.Index(without, slices.Min(without))]
	}
	return d, nil
}

// read returns a decision of the calling bank, as its receipt binds it.
func read(c *app.Ctx) error {
	text, ok, err := decisions.Get(c, keyOf(c))
	if err != nil {
		return err
	}
	if !ok {
		return app.Errorf(http.StatusNotFound, app.CodeResourceNotFound, "this bank has no such loan")
	}
	return c.Respond(http.StatusOK, "application/json", text)
}

func keyOf(c *app.Ctx) string { return c.Caller().ID + "/" + c.Param("id") }
