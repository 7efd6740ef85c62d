package ledgerapp

import (
	"net/http"

	"concordat/ledger"
	"concordat/node/app"
)

// waitParameter makes a success mean that the write is committed.
const waitParameter = "waitForCommit"

// Codes of a write with waitParameter. The first is Azure's.
const (
	codeRolledBack    = "TransactionRolledBack"
	codeCommitTimeout = "CommitTimeout"
)

func waitsForCommit(c *app.Ctx) bool {
	value, _ := c.Query(waitParameter)
	return value == "true"
}

// awaitCommit holds the answer to a write. Without waitParameter, one that is still pending at the
// end is a success all the same: clients poll its status without a limit, but repeat a failed
// request only a few times.
func awaitCommit(c *app.Ctx, id ledger.TxID) error {
	return checkOutcome(id, c.Await(id, commitTimeout), waitsForCommit(c))
}

func checkOutcome(id ledger.TxID, status string, waits bool) error {
	const rolledBack = "Transaction %s was rolled back in an election: send the request again."
	switch {
	case status == "Invalid" && waits:
		return app.Unavailable(codeRolledBack, rolledBack, id)
	case status == "Invalid":
		return app.Unavailable(app.CodeTransactionInvalid, rolledBack, id)
	case status != stateCommitted && waits:
		return app.Errorf(http.StatusGatewayTimeout, codeCommitTimeout,
			"Transaction %s did not commit within %v, and may still commit: ask for its status.",
			id, commitTimeout)
	}
	return nil
}

// appendAnswer has more than the collection only with waitParameter.
type appendAnswer struct {
	Collection string       `json:"collectionId"`
	State      string       `json:"state,omitempty"`
	ID         string       `json:"transactionId,omitempty"`
	Receipt    *receiptView `json:"receipt,omitempty"`
	Claims     []claim      `json:"applicationClaims,omitempty"`
}

// finishAppend gives a client that waits for the commit the entry's receipt.
func finishAppend(c *app.Ctx, id ledger.TxID) error {
	err := awaitCommit(c, id)
	if err != nil || !waitsForCommit(c) {
		return err
	}
	collection, _ := c.Query("collectionId")
	out := appendAnswer{
		Collection: valueOr(&collection, defaultCollection), State: stateCommitted, ID: id.String(),
	}
	proof, err := readReceipt(c, id, commitTimeout)
	if err == nil { // the entry is committed, and an error would make the client repeat it
		out.Receipt, out.Claims = proof.Receipt, proof.Claims
	}
	return c.JSON(out)
}
