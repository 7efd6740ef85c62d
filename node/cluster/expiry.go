package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"concordat/governance/certs"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/host/conditions"
	"concordat/node/nodeapi"
)

// ExpiryMonitor warns of certificates that expire soon. While this node is the primary, it renews
// them if members voted a rule for that. A node whose certificate has expired goes on serving.
type ExpiryMonitor struct {
	cfg   *Config
	nodes *Nodes
	list  atomic.Pointer[[]certs.Certificate] // those that are watched
	// lacksCallers is set while the certificates of all callers have expired.
	lacksCallers atomic.Bool
	wake         chan struct{}
	lastError    string // why the last renewal failed; owned by WatchCertificates
}

// expiryCheckInterval is the time between two checks of the certificates.
const expiryCheckInterval = time.Minute

// registerHooks wakes the watch when one of the certificates in the state changes.
func (e *ExpiryMonitor) registerHooks(state *kv.Store) {
	for _, name := range certs.Tables {
		state.OnCommit(name, func(ledger.TxID, ledger.MapWrites) { e.WakeExpiry() })
	}
}

// WatchCertificates checks the certificates until ctx ends. It needs no ledger. It is one
// goroutine.
func (e *ExpiryMonitor) WatchCertificates(ctx context.Context) {
	tick := time.NewTicker(expiryCheckInterval)
	defer tick.Stop()
	var journal certs.WarningLog
	for {
		e.renewDue()
		list := e.listCertificates()
		e.list.Store(&list)
		journal.Log(e.cfg.Log, list, e.cfg.Now())
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-e.wake:
		}
	}
}

// WakeExpiry asks for a check at once. It never blocks.
func (e *ExpiryMonitor) WakeExpiry() {
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

// listCertificates returns the certificates that this node watches. While it catches up, its tables
// are old, and it does not use them.
func (e *ExpiryMonitor) listCertificates() (list []certs.Certificate) {
	r := e.cfg.Ledger()
	if r != nil {
		tx := e.nodes.state.Begin()
		list = certs.ListWatched(tx, e.nodes.selfID(), r.CanReplicate())
		e.lacksCallers.Store(certs.HaveAllCallersExpired(tx, e.cfg.Now()))
		tx.Release()
	}
	if pem := e.cfg.SelfSigned(); pem != "" {
		if cert, err := keys.ParseCertPEM([]byte(pem)); err == nil {
			own := certs.Certificate{
				Kind: certs.SelfSigned, Name: e.nodes.selfID(), Renewable: r != nil,
				Window: keys.CertValidity(cert),
			}
			own.RenewalLeadTime = selfSignedRenewal(list, own)
			list = append(list, own)
		}
	}
	return list
}

// selfSignedRenewal returns when the rule renews a self-signed certificate: with the node's other
// one, if both expire at the same time.
func selfSignedRenewal(list []certs.Certificate, own certs.Certificate) time.Duration {
	for _, c := range list {
		if c.Kind == certs.Node && c.Name == own.Name &&
			c.Window.NotAfter.Equal(own.Window.NotAfter) {
			return c.RenewalLeadTime
		}
	}
	return 0
}

// CertificateWarnings implements operator.Node.
func (e *ExpiryMonitor) CertificateWarnings() []certs.Warning {
	return certs.Warnings(e.Certificates(), e.cfg.Now())
}

// Certificates implements monitor.Node. It returns nothing until the first check.
func (e *ExpiryMonitor) Certificates() []certs.Certificate {
	if list := e.list.Load(); list != nil {
		return *list
	}
	return nil
}

// CallerConditions is a conditions.Source.
func (e *ExpiryMonitor) CallerConditions() []nodeapi.Condition {
	return conditions.If(e.lacksCallers.Load(), "CallersExpired",
		"refuses all users, since their certificates have expired",
		"propose renew_user, remove_user or set_organisation_authority")
}
