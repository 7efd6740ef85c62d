package gologging

import (
	"errors"
	"net/http"

	"concordat/ledger"
	"concordat/node/app"
)

// registerCommitted adds the endpoints of an index that can be installed and removed while the node
// runs. Everybody may install it, as in CCF's sample, because it has one map and belongs only to
// this node.
func registerCommitted(a *app.App) {
	index := func(path, summary string, maps ...string) {
		a.Handle("POST", "/log/private/"+path, func(c *app.Ctx) error {
			if err := c.Index("CommittedRecords", maps...); err != nil {
				return err
			}
			return c.Respond(http.StatusOK, "", nil)
		}, app.Auth(app.NoAuth), app.ReadOnly(), app.Forward(app.ForwardNever),
			app.Summary(summary), app.Answer(http.StatusOK, "", "Done", nil))
	}
	index("install_committed_index", "Have this node index committed records", private.Name())
	index("uninstall_committed_index", "Give the index up")
	app.JSON(a, "GET", "/log/private/committed", getCommittedRecord, userAuth, app.ReadOnly(),
		app.Forward(app.ForwardNever), badRequestDoc,
		app.Summary("Read a record as it was committed, which needs the index"))
}

// indexed is the response of the index if it has no record.
type indexed struct {
	code
	Current string `json:"current_txid"` // the last transaction that it knows
}

func getCommittedRecord(c *app.Ctx, in byID) (*message, error) {
	last, through, err := lastWrite(c, in.ID)
	if errors.Is(err, app.ErrNotIndexed) {
		return nil, invalidInput(c,
			"There is no such index: POST /app/log/private/install_committed_index makes it.")
	}
	if err != nil {
		return nil, err
	}
	if last > 0 {
		txs, ready, err := c.Transactions(last)
		if err != nil {
			return nil, err
		}
		if !ready { // the client asks again until the index knows its transaction
			through = last - 1
		} else if msg, ok, err := private.Get(txs[0], in.ID); ok || err != nil {
			return &message{msg}, err
		}
	}
	view, _ := c.ViewAt(through)
	return nil, respondError(c, http.StatusBadRequest,
		indexed{
			code{Code: app.CodeResourceNotFound, Message: noSuchRecordMessage(in.ID)},
			ledger.TxID{View: view, Seqno: through}.String(),
		})
}

// lastWrite returns the newest committed transaction that wrote a record, 0 if there is none, and
// how far the index is. Long lists come in parts.
func lastWrite(c *app.Ctx, id string) (last, through ledger.Seqno, err error) {
	for end := c.LastCommitted().Seqno; through < end; {
		list, reached, err := private.Writes(c, id, through+1, end)
		if err != nil || reached <= through {
			return last, through, err
		}
		if len(list) > 0 {
			last = list[len(list)-1]
		}
		through = reached
	}
	return last, through, nil
}
