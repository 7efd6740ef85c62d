package transparency

import (
	"net/http"
	"time"

	"concordat/ledger"
	"concordat/ledger/scitt"
	"concordat/node/app"
)

// readTimeout is how long a read waits for a commit or for the index. Clients that are told to ask
// again sleep at least as long.
const readTimeout = time.Second

// entry is a registration. It has only an id while it is not committed.
type entry struct {
	id        ledger.TxID
	past      *app.Past
	statement []byte
}

// readEntry returns the entry that the path names.
func readEntry(c *app.Ctx) (e entry, err error) {
	if e.id, err = ledger.ParseTxID(c.Param("id")); err != nil {
		return e, badRequest(app.CodeInvalidInput, "The id of an entry is VIEW.SEQNO, such as 2.15.")
	}
	past, ready, err := c.At(e.id, readTimeout)
	if err != nil || !ready {
		return e, err
	}
	statement, found, err := statements.Get(past, statementKey)
	if err != nil || found {
		return entry{e.id, past, statement}, err
	}
	status, code := http.StatusBadRequest, app.CodeInvalidInput
	if dialectOf(c) == standard {
		status, code = http.StatusNotFound, app.CodeResourceNotFound
	}
	return e, app.Errorf(status, code, "Transaction %s registered no statement.", e.id)
}

func (e entry) errNotCommitted() error {
	return app.Unavailable(codeNotCommitted,
		"Transaction %s is not committed yet: ask again.", e.id)
}

func getReceipt(c *app.Ctx) error {
	e, err := readEntry(c)
	switch {
	case err != nil:
		return err
	case e.past != nil:
		// pyscitt takes the entry's id from here after a redirection.
		c.ApplyWrites(false) // or the node names the state that this request read
		c.SetHeader("x-ms-ccf-transaction-id", e.id.String())
		return respondReceipt(c, http.StatusOK, e.past)
	case dialectOf(c) == operations:
		return e.errNotCommitted()
	}
	setLocation(c, "/entries/", e.id)
	c.SetHeader("retry-after", "1")
	c.SetHeader("cache-control", "no-store")
	if dialectOf(c) == redirects {
		return c.Respond(http.StatusFound, "", nil)
	}
	return c.Respond(http.StatusNoContent, "", nil)
}

func respondReceipt(c *app.Ctx, status int, past *app.Past) error {
	receipt, err := past.COSEReceipt()
	if err != nil {
		return err
	}
	return c.Respond(status, dialectOf(c).mediaType("receipt"), receipt)
}

func getStatement(c *app.Ctx) error {
	e, err := readEntry(c)
	if err != nil {
		return err
	}
	if e.past == nil {
		return e.errNotCommitted()
	}
	receipt, err := e.past.COSEReceipt()
	if err != nil {
		return err
	}
	transparent, err := scitt.WithReceipt(e.statement, receipt)
	if err != nil {
		return err
	}
	return c.Respond(http.StatusOK, dialectOf(c).mediaType("statement"), transparent)
}

func getOperation(c *app.Ctx) error {
	e, err := readEntry(c)
	if err != nil {
		return err
	}
	if e.past == nil {
		return respondRunning(c, e.id)
	}
	setLocation(c, "/entries/", e.id)
	return c.Respond(http.StatusOK, typeCBOR, scitt.EncodeTexts(map[string]string{
		"OperationId": e.id.String(), "EntryId": e.id.String(), "Status": "succeeded",
	}))
}

func respondRunning(c *app.Ctx, id ledger.TxID) error {
	return c.Respond(http.StatusAccepted, typeCBOR,
		scitt.EncodeTexts(map[string]string{"OperationId": id.String(), "Status": "running"}))
}
