package follow

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"time"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/txtime"
	"concordat/node/client"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/verified"
)

// markInterval is the time between two questions for the service's commit.
const markInterval = 10 * time.Second

// driftWatch compares the time of transactions with this machine's clock.
type driftWatch struct {
	txtime.Drift
	markedAt time.Time
}

// driftAlerts returns an alert while the time of transactions strays.
func (r *statusReporter) driftAlerts(ctx context.Context) []alert.Alert {
	var seconds int64
	r.follower.State(func(tx *kv.Tx) {
		seconds = r.drift.Observe(tx, time.Now().UnixMilli())
	})
	if time.Since(r.drift.markedAt) >= markInterval {
		r.markCommit(ctx)
	}
	if seconds == 0 {
		return nil
	}
	direction := "ahead of"
	if seconds < 0 {
		direction = "behind"
	}
	return []alert.Alert{alert.New(alert.Clock, "service",
		"the time of the service's transactions is more than a minute %s this machine's clock: check that clock, then ask the operators",
		direction)}
}

// markCommit asks how far the service is now. The read is linearizable, since a node that lags
// would make old transactions look new.
func (r *statusReporter) markCommit(ctx context.Context) {
	head := r.follower.Head()
	if head == nil {
		return
	}
	r.drift.markedAt = time.Now()
	// A failure only delays the next mark. A silent service has an alert of its own.
	_ = r.callAnyNode(ctx, verified.KeyID(head.Service),
		func(ctx context.Context, c *nodeConn) error {
			committed, err := fetchConfirmedCommit(ctx, c.Client)
			if err == nil {
				r.drift.Mark(committed.Seqno, r.drift.markedAt.UnixMilli())
			}
			return err
		})
}

func fetchConfirmedCommit(ctx context.Context, c *client.Client) (ledger.TxID, error) {
	header := http.Header{"X-Concordat-Read": {"linearizable"}}
	response, err := c.Do(ctx, http.MethodGet, "/node/commit", header, nil)
	if err != nil {
		return ledger.TxID{}, err
	}
	var commit struct {
		ID string `json:"transaction_id"`
	}
	if err := cmp.Or(response.Err(), json.Unmarshal(response.Body, &commit)); err != nil {
		return ledger.TxID{}, err
	}
	return ledger.ParseTxID(commit.ID)
}
