// Package lineage tells which services a copy of the ledger continues, and whether another copy
// has a service that it lacks.
//
// Every recovery makes a service with a new key, and counts one more recovery. The length of two
// ledgers says nothing across that: an older service may have more entries, and a later view.
//
// Nothing here is verified. A lineage is only ever a reason to stop and ask the members.
package lineage

import (
	"cmp"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger/keys"
)

// Service is a service that was opened.
type Service struct {
	// Generation is the number of recoveries before it, with its own.
	Generation uint64 `json:"recovery_count"`
	// Key is the id of its key, "" if that is not known.
	Key string `json:"key_id,omitempty"`
}

// FromRow returns the service that a row describes.
func FromRow(row *tables.ServiceInfo) Service {
	s := Service{Key: KeyOf(row.Cert)}
	if row.RecoveryCount != nil {
		s.Generation = *row.RecoveryCount
	}
	return s
}

// KeyOf returns the id of the key in a PEM certificate, "" if it is none.
func KeyOf(pem string) string {
	cert, err := keys.ParseCertPEM([]byte(pem))
	if err != nil {
		return ""
	}
	return keys.CertKeyID(cert)
}

// Lineage has the services of one ledger, the oldest first. Some may be missing, because a ledger
// can begin with a snapshot.
type Lineage []Service

// Known is what a node shows about its files and its configuration, from its start until its
// service is open. No node reopens an older service without members then.
type Known struct {
	// Services are those that its files show as opened.
	Services Lineage `json:"services,omitempty"`
	// Named is the key of the service that it is told to join or recover, until it has a ledger.
	Named string `json:"named_key_id,omitempty"`
}

// NoticePath is where a node shows what is Known, without TLS, until the service has endorsed its
// certificate. A node that joins, or still reads its ledger, has no other way to answer.
const NoticePath = "/node/lineage"

// Max is the most services that a node shows, or accepts in a response.
const Max = 64

// With returns the lineage up to a service, which replaces any of its generation or a later one.
func (l Lineage) With(s Service) Lineage {
	at, _ := l.findGeneration(s.Generation)
	return append(l[:at:at], s)
}

// Abridged returns at most Max services: the first one, and the newest.
func (l Lineage) Abridged() Lineage {
	if len(l) <= Max {
		return l
	}
	return slices.Concat(l[:1], l[len(l)-Max+1:])
}

// Newest returns the last service, the zero one if there is none.
func (l Lineage) Newest() Service {
	if len(l) == 0 {
		return Service{}
	}
	return l[len(l)-1]
}

// Has reports whether a service of the lineage has this key.
func (l Lineage) Has(key string) bool {
	return slices.ContainsFunc(l, func(s Service) bool { return s.Key == key })
}

// Unrelated reports whether two ledgers are known to have different founding services.
func (l Lineage) Unrelated(other Lineage) bool {
	return len(other) > 0 && other[0].Generation == 0 && l.hasOtherKey(other[0])
}

// Lacks reports whether the newest service of another ledger is missing in this one: it is a
// successor, or on another branch. An earlier generation whose key is unknown counts as an
// ancestor.
func (l Lineage) Lacks(other Lineage) bool {
	s := other.Newest()
	return s.Generation > 0 && !l.Unrelated(other) &&
		(s.Generation > l.Newest().Generation || l.hasOtherKey(s))
}

// hasOtherKey reports whether the lineage has another key in the generation of a service.
func (l Lineage) hasOtherKey(s Service) bool {
	at, ok := l.findGeneration(s.Generation)
	return ok && s.Key != "" && l[at].Key != "" && l[at].Key != s.Key
}

func (l Lineage) findGeneration(generation uint64) (at int, ok bool) {
	return slices.BinarySearchFunc(l, generation, func(s Service, g uint64) int {
		return cmp.Compare(s.Generation, g)
	})
}
