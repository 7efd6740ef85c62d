package membership

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// ReplacerConfig has what a Replacer needs from its own node.
type ReplacerConfig struct {
	Ledger Sequencer
	// Submit sequences a transaction and releases it.
	Submit func(*kv.Tx) (ledger.TxID, error)
	Group  func() Group
	// Observe returns what the primary sees. The Replacer sets Committed and Age.
	Observe func() Observation
	// Probe connects to a node at an address. The error is nil only if the node with this id
	// answers.
	Probe func(ctx context.Context, id, address string) error
	// Secret returns the start of the ledger secret in force, as the transaction sees it.
	Secret func(*kv.Tx) (ledger.Seqno, error)
	// Endorse returns a certificate of the service for a node's request.
	Endorse func(csr string, days int) ([]byte, error)
	Now     func() time.Time
	Log     *slog.Logger
}

// Replacer lets a node take the seat of a dead one without a vote, while this node is the primary.
// It follows a rule that members voted before (docs/spec/governance.md, Places of dead nodes).
// Observation.chooseReplacement decides, from the tables and from what the primary sees.
//
// The host of the primary controls its clock and its network, so it can make a living node look
// dead. Then a node of the same operator, with the same code, takes the seat early. How often is
// counted on the ledger.
//
// The fields are owned by the goroutine of Run.
type Replacer struct {
	ReplacerConfig
	newest     string    // the newest node that took a seat, as far as this node knows
	since      time.Time // when this node learned of it
	lastLogged string    // the last line of the log, which is not repeated
	// unreachable are new nodes that did not answer. Others come first, and then all are tried
	// again.
	unreachable map[string]bool
	// ineligible is that of the last check. Any goroutine may read it.
	ineligible atomic.Pointer[map[string]string]
}

// IneligibleReason returns why a node that waits does not get a seat. It is "" while none is given
// without a vote. Any goroutine may call it.
func (k *Replacer) IneligibleReason(id string) string {
	if all := k.ineligible.Load(); all != nil {
		return (*all)[id]
	}
	return ""
}

// replaceCheckInterval is the time between two checks. A check reads a few rows.
const replaceCheckInterval = time.Second

// Run checks until ctx ends.
func (k *Replacer) Run(ctx context.Context) {
	tick := time.NewTicker(replaceCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			k.Check(ctx)
		}
	}
}

// Check replaces one dead node, if this node is the primary and there is one to replace. Backups
// count the time since the newest replacement too, so that a new primary knows it.
func (k *Replacer) Check(ctx context.Context) {
	k.trackLastReplacement()
	if !k.Ledger.CanReplicate() || k.Group().Joint() {
		k.ineligible.Store(nil)
		return
	}
	// This comes first, so that it sees the last old node in its seat.
	if err := k.advanceUpgrade(); err != nil {
		k.logOnce("the upgrade cannot go on yet: trying again", "err", err.Error())
	}
	if err := k.replaceOne(ctx); err != nil && ctx.Err() == nil {
		k.logOnce("a dead node cannot be replaced yet: trying again", "err", err.Error())
	}
}

// trackLastReplacement records when this node learned of the newest replacement.
func (k *Replacer) trackLastReplacement() {
	tx := k.Ledger.Begin()
	defer tx.Release()
	if last, _, err := tables.Replaced.Get(tx); err == nil &&
		(last.NodeID != k.newest || k.since.IsZero()) {
		k.newest, k.since = last.NodeID, k.Now()
	}
}

// planReplacement begins a transaction and finds the next change. It releases the transaction if
// there is none.
func (k *Replacer) planReplacement() (*kv.Tx, *seatChange, error) {
	s := k.Observe()
	s.Committed, s.Age = k.Ledger.Committed().Seqno, k.Now().Sub(k.since)
	ready := s.Ready
	s.Ready = func(id string) bool { return !k.unreachable[id] && ready(id) }
	tx := k.Ledger.Begin()
	c, why, err := s.chooseReplacement(tx)
	if err == nil {
		err = tx.Err()
	}
	if why != "" {
		k.logOnce("a node is dead, and the rule of the members does not replace it", "because", why)
	}
	if c == nil || err != nil {
		k.publishReasons(s.ineligible)
		tx.Release()
		return nil, nil, err
	}
	return tx, c, nil
}

// publishReasons hands the reasons of a check to IneligibleReason, with those of nodes that were
// not reached.
func (k *Replacer) publishReasons(reasons map[string]string) {
	for id := range k.unreachable {
		if reasons != nil {
			reasons[id] = "the primary does not reach it at the published_address of its node_to_node_interface"
		}
	}
	k.ineligible.Store(&reasons)
}

// replaceOne makes one change, if there is one to make. It probes the new node before it begins the
// transaction that it writes, because a node can take long to answer.
func (k *Replacer) replaceOne(ctx context.Context) error {
	tx, first, err := k.planReplacement()
	if err != nil || first == nil {
		k.unreachable = nil
		return err
	}
	tx.Release()
	if err := k.Probe(ctx, first.NodeID, AddressOf(&first.newRow)); err != nil {
		if k.unreachable == nil {
			k.unreachable = map[string]bool{}
		}
		k.unreachable[first.NodeID] = true
		k.publishReasons(map[string]string{})
		return err
	}
	tx, c, err := k.planReplacement()
	if err != nil || c == nil {
		return err
	}
	if c.NodeID != first.NodeID {
		tx.Release()
		return nil // the next check probes that one
	}
	if err := k.writeReplacement(tx, c); err != nil {
		tx.Release()
		return err
	}
	id, err := k.Submit(tx)
	if err != nil {
		return err
	}
	k.lastLogged = ""
	k.Log.Warn("automatic node replacement: a new node takes the seat of a dead one",
		"node", c.NodeID, "replaces", c.Replaces, "silent_seconds", c.SilentSeconds,
		"cause", cmp.Or(string(c.Cause), "silent"), "use", c.Used, "tx", id.String())
	return nil
}

// writeReplacement makes the change. The rows of both nodes change together, so the group keeps its
// size, or grows by a seat that was vacant.
func (k *Replacer) writeReplacement(tx *kv.Tx, c *seatChange) error {
	tx.Map(tables.EncryptedSecretsTable).Has(tables.Z8) // a rekey meanwhile is a conflict
	secret, err := k.Secret(tx)
	if err != nil {
		return err
	}
	c.deadRow.Status = tables.NodeRetired
	c.newRow.Status, c.newRow.LedgerSecretSeqno = tables.NodeTrusted, &secret
	if c.newRow.CertificateSigningRequest != "" {
		pem, err := k.Endorse(c.newRow.CertificateSigningRequest, c.days)
		if err != nil {
			return err
		}
		tables.EndorsedCerts.Put(tx, c.NodeID, pem)
	}
	if c.Cause == tables.CauseVacant {
		tables.VacantSeats.Delete(tx, c.Replaces)
	} else if c.Cause == tables.CauseReserved {
		tables.ReservedSeats.Delete(tx, c.Replaces)
	} else if err := tables.Nodes.Put(tx, c.Replaces, c.deadRow); err != nil {
		return err
	}
	if err := tables.Nodes.Put(tx, c.NodeID, c.newRow); err != nil {
		return err
	}
	if c.Moved {
		tables.Moves.Delete(tx, c.newRow.Operator)
	}
	return tables.Replaced.Put(tx, c.Replacement)
}

// logOnce logs a line, unless it equals the one before.
func (k *Replacer) logOnce(text, name, value string) {
	if line := text + value; line != k.lastLogged {
		k.lastLogged = line
		k.Log.Warn(text, name, value)
	}
}
