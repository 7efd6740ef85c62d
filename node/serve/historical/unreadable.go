// unreadable.go tells clients which part of the ledger a request lacks.

package historical

import (
	"errors"
	"fmt"
	"net/http"

	"concordat/ledger"
	"concordat/node/serve/historical/index"
	"concordat/node/serve/http/frontend"
)

// ExplainIndexError adds a response to an error of the index that a client must know of. Other
// errors, and nil, stay as they are.
func ExplainIndexError(err error) error {
	hole, ok := errors.AsType[*index.HoleError](err)
	switch {
	case ok && hole.Lost:
		response := frontend.Errorf(http.StatusNotFound, frontend.CodeTransactionInvalid,
			"Transactions %s are not in the ledger any more: the service was recovered from a snapshot, without the files of before. Ask from seqno %d on.", hole.Hole, hole.Last+1)
		return fmt.Errorf("%w (%w)", response, err)
	case ok:
		return historyUnavailable(err, "The answer depends on transactions %s, which this node cannot read. Ask for a range without them, or have an operator restore their ledger file.", hole.Hole)
	case errors.Is(err, index.ErrStoreFails):
		return historyUnavailable(err, "The files of this node's index fail again and again. Ask another node, and have an operator check the disk of ledger.state_directory.")
	}
	return err
}

func historyUnavailable(cause error, format string, args ...any) error {
	response := frontend.Unavailable(frontend.CodeHistoryUnavailable,
		format, args...)
	return fmt.Errorf("%w (%w)", response, cause)
}

// ExplainReadError adds a response to the error of a read of first..last, if an entry is lost,
// missing or damaged. Other errors, and nil, stay as they are.
func (c *Cache) ExplainReadError(first, last ledger.Seqno, err error) error {
	if err == nil || errors.Is(err, errRangeTooLarge) {
		return err
	}
	_, explained := errors.AsType[*frontend.Error](err)
	switch {
	case c.isLost(first):
		view, _ := c.cfg.ViewAt(first)
		return lostError(ledger.TxID{View: view, Seqno: first})
	case explained || !errors.Is(err, ErrDamaged) && !isMissingLocally(err):
		return err
	case first == last:
		return historyUnavailable(err, "This node cannot read transaction %d. Have an operator restore its ledger file.", first)
	}
	return historyUnavailable(err, "This node cannot read some of the transactions %d to %d. Have an operator restore their ledger file.", first, last)
}
