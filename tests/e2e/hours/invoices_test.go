//go:build integration

package hours

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/padding"
	"concordat/node/client"
	"concordat/node/tools/develop/appfolder"
	"concordat/tests/fixture"
	"concordat/tests/robustness/oplog"
)

// The names of the calls of the sample js-apps/invoices.
const (
	finance      = "finance an invoice"
	checkInvoice = "check an invoice"
)

// What a bank can learn of an invoice.
const (
	notFinanced = "not financed"
	financedNow = "financed by this call"
	heldBySelf  = "financed by this bank"
	heldByOther = "financed by another bank"
)

const (
	seller = "seller.example"
	// All banks want the same invoice for so long. So they compete, and the state hardly grows.
	invoiceInterval = 15 * time.Second
	// No bank finances unusedInvoice.
	unusedInvoice = 999_999_999
)

// addInvoices adds the sample to the app that members deploy, since a service has only one. The
// sample's settings then hold for the registers too.
func (c *consortium) addInvoices() {
	sample, dir := filepath.Join(fixture.Root(c.t), "js-apps/invoices"), c.orgs[0].Path("../app")
	fixture.Check(c.t, os.CopyFS(dir+"/src", os.DirFS(sample+"/src")))
	fixture.Must(appfolder.UpdateLibrary(dir))(c.t)
	var app, registers map[string]any
	fixture.Decode(c.t, fixture.File(c.t, sample, "app.json"), &app)
	fixture.Decode(c.t, fixture.File(c.t, dir, "app.json"), &registers)
	maps.Copy(app["endpoints"].(map[string]any), registers["endpoints"].(map[string]any))
	delete(app, "x-generated")
	fixture.Write(c.t, dir+"/app.json", fixture.Encode(c.t, app))
	c.pass(c.t, "new set_js_app --app ../app")
}

func (c *consortium) currentInvoice() int { return 1 + int(c.elapsed()/invoiceInterval) }

func invoicePath(number int) string { return fmt.Sprintf("/app/invoices/%s/%d", seller, number) }

func (u *user) finance(ctx context.Context, a *answer) error {
	return u.callInvoice(ctx, a, u.c.currentInvoice())
}

// checkInvoice asks for the last, the current or the next invoice.
func (u *user) checkInvoice(ctx context.Context, a *answer) error {
	return u.callInvoice(ctx, a, u.c.currentInvoice()-1+u.random.IntN(3))
}

// callInvoice makes the call that the answer names. Its proof gives it a place in the ledger.
func (u *user) callInvoice(ctx context.Context, a *answer, number int) (err error) {
	a.Key, a.Bank = fmt.Sprintf("%s/%d", seller, number), names[u.bankIndex]
	path := invoicePath(number)
	var r *client.Result
	if a.Name == finance {
		path += "/finance"
		r, err = u.bank.Submit(ctx, http.MethodPost, path, nil)
	} else {
		r, err = u.bank.Read(ctx, path, client.WithProof())
	}
	// This refusal also settles an attempt whose answer was lost: had that financed the invoice,
	// the repeat would have got its response.
	if e, ok := errors.AsType[*client.ServiceError](err); ok && e.Code == "DuplicateInvoice" {
		failed, _ := errors.AsType[*client.CallError](err)
		r, err = failed.Result, nil
	}
	if errors.Is(err, client.ErrUnknown) {
		a.Outcome = oplog.Unknown
	}
	if err != nil {
		return err
	}
	a.Tx, a.Outcome = r.TxID(), oplog.Committed
	a.Got, err = readInvoice(a, r.Body)
	return errors.Join(err, u.verifyProof(r, path, ""))
}

// readInvoice refuses a body that says more than it should, such as which bank holds the invoice.
func readInvoice(a *answer, text []byte) (got string, err error) {
	var body struct {
		Invoice, Status string
		At              time.Time
		Yours           bool
		Error           struct {
			Code, Message string
			Yours         bool
		}
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	err = decoder.Decode(&body)
	isFinanced := body.Invoice == a.Key && body.Status == "financed"
	switch taken := a.Key + " is already financed"; {
	case err != nil:
	case body.Invoice == a.Key && body.Status == notFinanced:
		return notFinanced, nil
	case isFinanced && a.Name == finance:
		return financedNow, nil
	case isFinanced && body.Yours, body.Error.Message == taken+", by your bank.":
		return heldBySelf, nil
	case isFinanced, body.Error.Message == taken+".":
		return heldByOther, nil
	}
	return "", fmt.Errorf("%w: %s", errWrong, text)
}

// checkInvoices compares the answers about invoices with the ledger.
func checkInvoices(answers []answer, l *oplog.Ledger) (err error) {
	byInvoice := map[string][]answer{}
	for _, a := range answers {
		if a.Name == finance || a.Name == checkInvoice {
			byInvoice[a.Key] = append(byInvoice[a.Key], a)
			err = errors.Join(err, checkPadded(a, l))
		}
	}
	for _, invoice := range slices.Sorted(maps.Keys(byInvoice)) {
		err = errors.Join(err, checkPledge(byInvoice[invoice]))
	}
	return err
}

// checkPadded demands that an entry shows neither the invoice nor, by its size, the answer.
func checkPadded(a answer, l *oplog.Ledger) error {
	if !l.Has(a.Tx) { // checkRegisters refuses that of a committed answer
		return nil
	}
	raw := l.Entries[a.Tx.Seqno-1]
	e, err := ledger.ParseEntry(raw)
	switch {
	case err != nil:
		return err
	case len(e.Sealed) != padding.Default.Entry:
		return fmt.Errorf("the private part of %s has the telling size %d", a.Tx, len(e.Sealed))
	case bytes.Contains(raw, []byte(seller)):
		return fmt.Errorf("the entry %s shows its invoice", a.Tx)
	}
	return nil
}

// checkPledge goes through the answers about one invoice in the ledger's order. At most one bank
// finances it, and each answer is true at its place. A call whose outcome is unknown may be the one
// that financed it.
func checkPledge(answers []answer) error {
	var inDoubt []string
	answers = slices.DeleteFunc(answers, func(a answer) bool {
		if a.Name == finance && a.Outcome == oplog.Unknown {
			inDoubt = append(inDoubt, a.Bank)
		}
		return a.Outcome != oplog.Committed
	})
	slices.SortFunc(answers, func(a, b answer) int { return int(a.Tx.Seqno) - int(b.Tx.Seqno) })
	var holders []string // the banks that may hold it, once it is financed
	for _, a := range answers {
		if holders == nil && a.Got == notFinanced {
			continue
		}
		switch {
		case holders == nil && a.Got == financedNow:
			holders = []string{a.Bank}
			continue
		case holders == nil:
			holders = inDoubt
		}
		holders = slices.DeleteFunc(holders, func(bank string) bool {
			return a.Got != map[bool]string{true: heldBySelf, false: heldByOther}[bank == a.Bank]
		})
		if len(holders) == 0 {
			return fmt.Errorf("%s told %s that %s is %s, against the calls before it",
				a.Tx, a.Bank, a.Key, a.Got)
		}
	}
	return nil
}
