package cluster

import (
	"concordat/consensus"
	"concordat/governance/certs"
	"concordat/governance/tables"
)

// renewDue renews the certificates whose time has come by the rule of the members, if this node is
// the primary.
func (e *ExpiryMonitor) renewDue() {
	r := e.cfg.Ledger()
	if r == nil || !r.CanReplicate() {
		return
	}
	issuer, err := e.cfg.Issuer()
	if err != nil {
		e.logRenewalError(err)
		return
	}
	tx := r.Begin()
	done, err := certs.Renew(tx, issuer, e.cfg.Random, e.cfg.Now())
	if err == nil {
		err = tx.Err()
	}
	if err != nil || done == nil {
		tx.Release()
		e.logRenewalError(err)
		return
	}
	id, err := r.Submit(tx, consensus.SubmitOptions{})
	e.logRenewalError(err)
	if err == nil {
		e.logRenewal(done, id.String())
	}
}

func (e *ExpiryMonitor) logRenewal(done *tables.Renewal, tx string) {
	e.cfg.Log.Info("certificates are renewed by the rule of the members",
		"nodes", done.Nodes, "service", done.Service, "tx", tx)
	if done.Service {
		e.cfg.Log.Warn("the service has a new certificate: hand it, as GET /node/network shows it, to everybody who has the old one, before that expires")
	}
}

// logRenewalError logs why certificates are not renewed, unless it did so before. It is tried again
// each minute.
func (e *ExpiryMonitor) logRenewalError(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	if text != e.lastError && text != "" {
		e.cfg.Log.Warn("certificates are not renewed by the rule of the members: trying again",
			"err", text)
	}
	e.lastError = text
}
