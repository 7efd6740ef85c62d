package history

import (
	"bytes"
	"fmt"
	"slices"

	"concordat/governance/certs"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
)

// Certificates that end may be renewed without a vote, under a rule that members voted before. The
// entry says which rule and which certificates, and writes nothing else. Whether the time was right
// follows from their dates alone.

// checkRenewal reports whether the entry is a renewal that the rule allows. It reports one that the
// rule does not allow.
func (x *entryCheck) checkRenewal() bool {
	b, written := x.writtenRow(tables.RenewalTable, ledger.SingleKey)
	var use tables.Renewal
	if !written || !x.decodeRow(tables.RenewalTable, "", b, &use) {
		return false
	}
	why := x.renewalViolation(&use)
	if why != "" {
		x.addDiscrepancy("certificates are renewed by the rule of the members, but %s", why)
	}
	return why == ""
}

func (x *entryCheck) renewalViolation(use *tables.Renewal) string {
	rule := certs.RuleInForce(x.tx)
	switch {
	case rule == nil:
		return "no rule is in force"
	case rule.Seqno != use.Rule:
		return fmt.Sprintf("the rule in force is of %d, not of %d", rule.Seqno, use.Rule)
	}
	for i := range x.ws {
		switch x.ws[i].Name {
		case tables.RenewalTable, tables.NodesEndorsedCerts, tables.ServiceInfoTable:
		default:
			return fmt.Sprintf("the entry also writes %.200s", x.ws[i].Name)
		}
	}
	var ids []string
	for _, r := range x.changedRows(tables.NodesEndorsedCerts) {
		ids = append(ids, r.key)
		if why := x.certViolation(rule, &r, rule.NodeDays); why != "" {
			return fmt.Sprintf("that of node %s is wrong: %s", shortID(r.key), why)
		}
	}
	if !slices.Equal(ids, use.Nodes) {
		return "these are not the nodes with new certificates"
	}
	return x.serviceCertViolation(rule, use)
}

// certViolation returns why the rule does not allow the change of a certificate.
func (x *entryCheck) certViolation(rule *certs.Rule, r *rowChange, days uint64) string {
	node, _, err := tables.Nodes.Get(x.tx, r.key)
	if err != nil || r.key != "" && node.Status != tables.NodeTrusted {
		return "members do not trust the node"
	}
	old, err := keys.ParseCertPEM(r.before)
	if err != nil {
		return "there was none before"
	}
	renewed, err := keys.ParseCertPEM(r.after)
	if err != nil || !bytes.Equal(keys.CertPEM(renewed.Raw), r.after) {
		return "it cannot be read, or is not alone"
	}
	service, err := keys.ParseCertPEM([]byte(x.serviceInfo(x.rowBefore).Cert))
	if err != nil {
		return "that of the service cannot be read"
	}
	return rule.Violation(old, renewed, service, days)
}

// serviceCertViolation checks the service's own certificate.
func (x *entryCheck) serviceCertViolation(rule *certs.Rule, use *tables.Renewal) string {
	before, now := x.serviceInfo(x.rowBefore), x.serviceInfo(x.rowAfter)
	switch {
	case !equalIgnoring(before, now, func(s *tables.ServiceInfo) { s.Cert = "" }):
		return "the service changes in more than that"
	case use.Service != (before.Cert != now.Cert):
		return "the entry does not say whether that of the service is new"
	case !use.Service && len(use.Nodes) == 0:
		return "there are none"
	case !use.Service:
		return ""
	}
	if why := x.certViolation(rule, &rowChange{
		before: []byte(before.Cert), after: []byte(now.Cert),
	},
		rule.ServiceDays); why != "" {
		return "that of the service is wrong: " + why
	}
	return ""
}

// describeRenewal describes a use of the rule. An entry that does anything else has none.
func (x *entryCheck) describeRenewal(r *rowChange) {
	var use tables.Renewal
	if r.after == nil || x.accepted || x.event.Kind == Recovery || x.id.Seqno == 1 {
		x.addDiscrepancy("the newest renewal of certificates changes in an entry that is none")
		return
	}
	if x.decodeRow(tables.RenewalTable, r.key, r.after, &use) {
		x.addEffect("certificates renewed by the rule of %d", use.Rule)
	}
}
