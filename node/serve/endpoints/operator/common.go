package operator

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/node/serve/historical"
	"concordat/node/serve/http/frontend"
)

// CommonEndpoints returns the endpoints that every frontend has (docs/spec/http.md).
func CommonEndpoints(cfg Config) []frontend.Endpoint {
	h := &handlers{Config: cfg}
	some := frontend.ForwardSometimes
	return attachDocs([]frontend.Endpoint{
		getEndpoint("/commit", some, frontend.NoTx, h.getCommit),
		getEndpoint("/tx", some, frontend.NoTx, h.getTx),
		getEndpoint("/receipt", some, frontend.ReadOnly, h.getReceipt),
		getEndpoint("/receipt/cose", some, frontend.ReadOnly, h.getCOSEReceipt),
	})
}

func invalidQuery(status int, format string, args ...any) error {
	return frontend.Errorf(status, frontend.CodeInvalidQueryParameterValue, format, args...)
}

func (h *handlers) getCommit(c *frontend.Context) error {
	l := c.Ledger()
	if l == nil {
		return internalError("Error code: Uninitialised")
	}
	// without a primary the view is 0
	since, want, err := parseViewHistoryQuery(c, max(l.View(), l.Committed().View))
	if err != nil {
		return err
	}
	body := map[string]any{"transaction_id": l.Committed().String()}
	if want {
		history := []string{}
		for i, first := range l.ViewHistory() {
			if view := ledger.View(i + 1); view >= since {
				history = append(history, ledger.TxID{View: view, Seqno: first}.String())
			}
		}
		body["view_history"] = history
	}
	return c.JSON(body)
}

// parseViewHistoryQuery reads the two parameters. view_history wins, and a view_history_since that
// is not a number is ignored, as recorded.
func parseViewHistoryQuery(c *frontend.Context, current ledger.View) (since ledger.View,
	want bool, err error) {
	if v, ok := c.Query.Lookup("view_history"); ok {
		switch v {
		case "true":
			return 1, true, nil
		case "false":
			return 0, false, nil
		}
		return 0, false, invalidQuery(http.StatusBadRequest,
			"Invalid value for view_history, must be one of [true, false] when present")
	}
	v, ok := c.Query.Lookup("view_history_since")
	if !ok {
		return 0, false, nil
	}
	n, bad := strconv.ParseUint(v, 10, 64)
	if bad != nil {
		return 0, false, nil
	}
	const text = "Invalid value for view_history_since, must be in range [1, current_term]"
	switch {
	case n == 0:
		return 0, false, invalidQuery(http.StatusBadRequest, text)
	case n > current:
		return 0, false, invalidQuery(http.StatusNotFound, text)
	}
	return n, true, nil
}

func (h *handlers) getTx(c *frontend.Context) error {
	text, ok := c.Query.Lookup("transaction_id")
	if !ok {
		return invalidQuery(http.StatusBadRequest, "Missing query parameter 'transaction_id'")
	}
	id, err := ledger.ParseTxID(text)
	if err != nil {
		return invalidQuery(http.StatusBadRequest,
			"The value '%s' passed as query parameter 'transaction_id' could not be converted to a valid Transaction ID.", text)
	}
	status := "Unknown"
	if l := c.Ledger(); l != nil {
		status = l.TxStatus(id)
	}
	// A retired node never learns how a transaction ends.
	if err := c.RefuseIfRetired(); err != nil && (status == "Unknown" || status == "Pending") {
		return err
	}
	return c.JSON(map[string]string{"status": status, "transaction_id": id.String()})
}

// findQueriedTx finds the transaction that the query names, like history.Query.
func (h *handlers) findQueriedTx(c *frontend.Context) (*historical.Transaction, error) {
	touchServiceRow(c)
	text, _ := c.Query.Lookup("transaction_id")
	return historical.Query(c, h.Historical, text)
}

func (h *handlers) getReceipt(c *frontend.Context) error {
	if form, _ := c.Query.Lookup("format"); form == "cose" {
		return h.getCOSEReceipt(c)
	}
	t, err := h.findQueriedTx(c)
	if err != nil || t == nil {
		return err
	}
	r, err := t.Receipt()
	if errors.Is(err, receipt.ErrNoJSON) {
		return notFound("There is no JSON receipt of transaction " + t.ID.String() +
			": only the service signed it. Ask for the COSE receipt, with format=cose.")
	}
	if err != nil {
		return fmt.Errorf("receipt of %s: %w", t.ID, err)
	}
	if wanted, _ := c.Query.Lookup("cosigned"); wanted != "true" {
		return c.JSON(r)
	}
	return h.cosignedReceipt(c, t, r)
}

// cosignedReceipt adds the co-signatures of the root, which arrive shortly after its commit. It is
// beyond CCF.
func (h *handlers) cosignedReceipt(c *frontend.Context, t *historical.Transaction,
	r *receipt.Receipt) (err error) {
	r.Cosignatures, err = h.Historical.Cosignatures(t)
	switch {
	case errors.Is(err, historical.ErrNotCosigned):
		return notFound("Nobody co-signed transaction " + t.ID.String() +
			": the service had no co-signatures when it signed it, or has none yet.")
	case err != nil:
		return fmt.Errorf("co-signatures of %s: %w", t.ID, err)
	case r.Cosignatures == nil:
		c.Resp.Set("retry-after", "1")
		return c.Raw(http.StatusAccepted, "text/plain",
			fmt.Appendf(nil, "Transaction %s is not co-signed yet.", t.ID))
	}
	return c.JSON(r)
}

func (h *handlers) getCOSEReceipt(c *frontend.Context) error {
	t, err := h.findQueriedTx(c)
	if err != nil || t == nil {
		return err
	}
	b, err := t.COSEReceipt()
	if errors.Is(err, receipt.ErrNoCOSE) {
		return notFound("There is no COSE receipt of transaction " + t.ID.String() +
			": a signature transaction is not under its own signature.")
	}
	if err != nil {
		return fmt.Errorf("COSE receipt of %s: %w", t.ID, err)
	}
	return c.Raw(http.StatusOK, "application/cose", b)
}
