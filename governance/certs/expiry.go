// Package certs finds the certificates of a service that expire soon, and says what to do about
// each.
//
// It takes rows and a time and returns warnings. Package node and node/serve/endpoints/operator log
// and show them. If members voted a rule for it, Renew makes the next certificates. A node whose
// certificate has expired goes on serving, as in CCF, because clients decide what they accept, and
// the ledger outlives all certificates.
//
// It leaves out two kinds on purpose: certificates of members, whose dates mean nothing
// (governance/DESIGN.md), and those on channels between nodes, which are checked by key and
// evidence alone (consensus/channel).
package certs

import (
	"time"

	"concordat/ledger/keys"
)

// Kind is the purpose of a certificate.
type Kind string

// The certificates that are checked.
const (
	Service    Kind = "service"
	Node       Kind = "node"
	SelfSigned Kind = "node_self_signed" // if an interface serves it
	CABundle   Kind = "ca_cert_bundle"   // used to fetch keys of token issuers
	Authority  Kind = "authority"        // certifies the keys of services
	User       Kind = "user"
	// Organisation is the certificate of an organisation's authority that ends first.
	Organisation Kind = "organisation"
)

// IsOfCaller reports whether an expiry locks out some callers, while the service works on.
func (k Kind) IsOfCaller() bool { return k == User || k == Organisation }

// State is the state of a certificate at some time. The zero value needs no action.
type State string

// States that need action.
const (
	Soon        State = "expires_soon"
	Expired     State = "expired"
	NotYetValid State = "not_yet_valid"
)

// Certificate is one certificate with its purpose.
type Certificate struct {
	Kind Kind
	Name string // id of the node or user, or name of the bundle or organisation; "" for the others
	// CommonName is the name in the certificate of a user or organisation.
	CommonName string
	// Renewable: members can renew the certificate. It is false only for the self-signed
	// certificate of a node that they do not trust yet.
	Renewable bool
	Window    keys.Validity
	// RenewalLeadTime is how long before its expiry the members' rule renews the certificate, 0 if
	// only a vote does.
	RenewalLeadTime time.Duration
}

const (
	// maxNotice is the longest time from the first warning to the expiry of a certificate. Members
	// need days to agree.
	maxNotice = 30 * 24 * time.Hour
	// noticeDivisor: warnings about a short validity begin when a third of it is left.
	noticeDivisor = 3
	// clockTolerance is how far the clock of the author of valid_from may be ahead.
	clockTolerance = 5 * time.Minute
)

// noticePeriod returns the time from the first warning to the expiry of the certificate: 30 days or
// a third of its validity, whichever is less. A certificate of one day, CCF's default, gives no
// warning for 15 hours, and one of a year for eleven months.
func noticePeriod(w keys.Validity) time.Duration {
	return min(maxNotice, w.NotAfter.Sub(w.NotBefore)/noticeDivisor)
}

// StateAt returns the state of a certificate at a time. Both ends of its window belong to it, as
// for everybody who verifies it (RFC 5280 4.1.2.5).
func StateAt(w keys.Validity, now time.Time) State {
	switch {
	case now.After(w.NotAfter):
		return Expired
	case w.NotBefore.After(now.Add(clockTolerance)):
		return NotYetValid
	case !now.Before(w.NotAfter.Add(-noticePeriod(w))):
		return Soon
	}
	return ""
}

// effectiveState is StateAt, but a certificate that is renewed by the rule needs action only if
// that is overdue: half of the time for it is over. That of a user or organisation gets the
// longest notice however short it is, since only a vote renews it.
func (c *Certificate) effectiveState(now time.Time) State {
	s := StateAt(c.Window, now)
	if s == "" && c.Kind.IsOfCaller() && c.Window.NotAfter.Sub(now) <= maxNotice {
		return Soon
	}
	if s == Soon && c.RenewalLeadTime > 0 && c.Window.NotAfter.Sub(now) > c.RenewalLeadTime/2 {
		return ""
	}
	return s
}

// Warning is a certificate that needs action, as JSON shows it.
type Warning struct {
	Kind      Kind      `json:"certificate"`
	Name      string    `json:"name,omitempty"` // as in Certificate
	State     State     `json:"state"`
	NotBefore time.Time `json:"not_before"`
	NotAfter  time.Time `json:"not_after"`
	// SecondsLeft is negative when the certificate has expired.
	SecondsLeft int64  `json:"seconds_left"`
	Message     string `json:"message"`
	CommonName  string `json:"common_name,omitempty"`
}

// Check returns the warning about one certificate, nil if there is none.
func Check(c Certificate, now time.Time) *Warning {
	state := c.effectiveState(now)
	if state == "" {
		return nil
	}
	return &Warning{
		Kind: c.Kind, Name: c.Name, State: state, NotBefore: c.Window.NotBefore.UTC(),
		NotAfter:    c.Window.NotAfter.UTC(),
		SecondsLeft: int64(c.Window.NotAfter.Sub(now) / time.Second),
		Message:     formatWarning(c, state, now), CommonName: c.CommonName,
	}
}

// Warnings returns the warnings about a list of certificates, in its order. Those about users
// end at MaxUserWarnings.
func Warnings(list []Certificate, now time.Time) (out []Warning) {
	users := map[State]int{}
	for _, c := range list {
		if c.Kind == User {
			state := c.effectiveState(now)
			users[state]++
			if users[state] > MaxUserWarnings {
				continue
			}
		}
		if w := Check(c, now); w != nil {
			out = append(out, *w)
		}
	}
	return out
}
