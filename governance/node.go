package governance

import (
	"crypto/sha256"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
)

// Node is the part of its node that governance uses. Its fields are set before the first request
// and never change.
type Node struct {
	// ServiceKey is the identity of the service. It endorses nodes, renews its own certificate and
	// signs identities of earlier services.
	ServiceKey *keys.PrivateKey
	// Secrets are the ledger secrets this node knows.
	Secrets *secret.Chain
	// Rekeys adds new ledger secrets to Secrets.
	Rekeys *Rekeys
	// Recover starts the recovery of the private ledger with the submitted shares. Nil: this node
	// does not offer that.
	Recover func(tx *kv.Tx, shares [][]byte, threshold int) error
	// Unseal starts the recovery without shares, with a secret that this machine sealed for itself.
	// If it fails it has written nothing. Nil: nothing was sealed.
	Unseal func(tx *kv.Tx) error
	// ChecksFeatures refuses a proposal that needs what a seat's program lacks. An audit leaves it
	// off, since stored ledgers have decisions of primaries that did not check.
	ChecksFeatures bool
	// RestrictActions, if set, wraps the node's actions that the constitution reaches.
	RestrictActions func(*kv.Tx, api.NodeActions) api.NodeActions
	Rand            io.Reader
	Now             func() time.Time

	loggedRowErrors rowErrorSet
}

// Rekeys adds new ledger secrets to the chain of secrets that a node knows.
//
// A secret becomes valid with the seqno after the transaction that announces it. The node that made
// it keeps it until that seqno is known. Every other node finds it in the transaction, sealed for
// that node. Register Applied as the hook of tables.EncryptedSecretsTable.
//
// It is safe for concurrent use. Its fields are set before the first use.
type Rekeys struct {
	Secrets *secret.Chain
	// NodeID and Key open secrets that other nodes made. Without them, secrets of others are
	// ignored.
	NodeID string
	Key    *keys.EncryptionKey

	mu     sync.Mutex
	staged []stagedSecret // oldest first
}

type stagedSecret struct {
	row    [sha256.Size]byte // digest of the row that announces it
	secret *secret.Secret
}

// maxStaged bounds the secrets of transactions that were never sequenced.
const maxStaged = 16

// stageSecret remembers the secret that a row of the transaction announces. Each row has new
// ciphertext, so no two transactions share one.
func (r *Rekeys) stageSecret(row []byte, s *secret.Secret) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.staged) == maxStaged {
		r.staged = r.staged[1:]
	}
	r.staged = append(r.staged, stagedSecret{row: sha256.Sum256(row), secret: s})
}

// findStaged returns the staged secret of a row.
func (r *Rekeys) findStaged(row []byte) (*secret.Secret, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	digest := sha256.Sum256(row)
	for i := range r.staged {
		if r.staged[i].row == digest {
			return r.staged[i].secret, true
		}
	}
	return nil, false
}

// dropStaged removes the staged secret of a row, because that secret is in the chain.
func (r *Rekeys) dropStaged(row []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	digest := sha256.Sum256(row)
	r.staged = slices.DeleteFunc(r.staged, func(s stagedSecret) bool { return s.row == digest })
}

// Announced returns the ledger secret that a transaction announces, which is valid from the next
// seqno on. It returns false for almost every transaction. It changes nothing but a cache.
func (r *Rekeys) Announced(id ledger.TxID, ws ledger.WriteSet) (*secret.Secret, bool) {
	for _, w := range ws {
		if w.Name == tables.EncryptedSecretsTable {
			s, _ := r.findAnnounced(id, w)
			return s, s != nil
		}
	}
	return nil, false
}

// findAnnounced looks up a row's secret, first among those made here and then in the row.
func (r *Rekeys) findAnnounced(id ledger.TxID, w ledger.MapWrites) (*secret.Secret, []byte) {
	for _, write := range w.Writes {
		if s := r.lookupSecret(id.Seqno, write.Value); s != nil {
			return s, write.Value
		}
	}
	return nil, nil
}

// lookupSecret returns the secret that a row of the transaction at seqno announces, or nil.
func (r *Rekeys) lookupSecret(at ledger.Seqno, row []byte) *secret.Secret {
	s, ok := r.findStaged(row)
	if ok {
		return s
	}
	if s = r.decryptSecret(at, row); s != nil {
		r.stageSecret(row, s)
	}
	return s
}

// decryptSecret decrypts this node's part of a row. It returns nil if there is none that it can
// read, as in rows from before the node joined.
func (r *Rekeys) decryptSecret(at ledger.Seqno, row []byte) *secret.Secret {
	if r.Key == nil {
		return nil
	}
	var recipients map[string][]tables.NodeSecret
	if jsondoc.Unmarshal(row, &recipients) != nil {
		return nil
	}
	for _, part := range recipients[r.NodeID] {
		if part.Version != nil && *part.Version != at+1 {
			continue // a recovery hands out earlier secrets too
		}
		plain, err := r.Key.Open(keys.SecretFor(r.NodeID), part.EncryptedSecret)
		if err != nil {
			continue
		}
		if s, err := secret.FromBytes(plain); err == nil {
			return s
		}
	}
	return nil
}

// Applied adds the secret that a transaction announces to the chain, valid from the seqno after id.
func (r *Rekeys) Applied(id ledger.TxID, w ledger.MapWrites) {
	s, row := r.findAnnounced(id, w)
	if s == nil {
		return
	}
	stored := id.Seqno
	if err := r.Secrets.Add(id.Seqno+1, s, &stored); err != nil {
		panic("governance: broken invariant: another ledger secret than the announced one is known: " + err.Error())
	}
	r.dropStaged(row)
}

// rowErrorSet records which unreadable rows were logged, so that each gives one line in the log
// and not one for each request. The zero value is ready.
type rowErrorSet struct {
	mu     sync.Mutex
	logged map[string]bool
}

// maxLoggedRowErrors bounds the remembered rows. Then it starts again empty.
const maxLoggedRowErrors = 256

// markLogged adds a row to the set, and reports whether it is new there.
func (a *rowErrorSet) markLogged(row string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.logged[row] {
		return false
	}
	if a.logged == nil || len(a.logged) == maxLoggedRowErrors {
		a.logged = map[string]bool{}
	}
	a.logged[row] = true
	return true
}

// defaultIfUnreadable handles errors of rows that every decision reads. CCF or an earlier release
// may have written a row that cannot be read. It must not keep members from voting, because only a
// vote can correct it. So it counts as its default value. Any other error stays an error.
func defaultIfUnreadable[V any](e *Engine, v V, err error) V {
	if err == nil {
		return v
	}
	var none V
	if e.Log != nil && e.Node != nil && e.Node.loggedRowErrors.markLogged(err.Error()) {
		e.Log(slog.LevelWarn, "gov",
			err.Error()+". Until a proposal sets it again, the default is in force.")
	}
	return none
}
