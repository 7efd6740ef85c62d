package recoveries

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"concordat/ledger"
	"concordat/node/cluster/boot"
	"concordat/node/cluster/recovery/lineage"
)

// openingKind is the way in which a service was opened.
type openingKind string

const (
	founded         openingKind = "founded"
	withShares      openingKind = "with shares"
	withVote        openingKind = "with a vote and a sealed secret"
	fromSnapshot    openingKind = "from a snapshot alone"
	unattended      openingKind = "unattended"
	withoutMajority openingKind = "without a majority"
)

type service struct {
	key     string
	kind    openingKind
	lineage lineage.Lineage // with itself
	began   ledger.Seqno
	first   ledger.Seqno // its ledger has no entries before this one
}

// continues reports whether a service is another one, or a successor of it.
func (s *service) continues(other *service) bool { return s.lineage.Has(other.key) }

// tx is a signed transaction. It also stands for the ledger that ends with it.
type tx struct {
	before  *tx
	id      ledger.TxID
	service *service
	nodes   []string // the trusted ones
	serial  int
	// tail is true if its own service never committed it. A recovery may have kept it.
	tail bool
}

func (t *tx) String() string { return fmt.Sprintf("%s of %s", t.id, t.service.key) }

// at returns the ledger up to a seqno.
func (t *tx) at(seqno ledger.Seqno) *tx {
	for t != nil && t.id.Seqno > seqno {
		t = t.before
	}
	return t
}

func (t *tx) has(other *tx) bool { return t.at(other.id.Seqno) == other }

// missingIn returns the transactions that another ledger lacks, the newest first.
func (t *tx) missingIn(other *tx) (list []*tx) {
	for ; t != nil && !other.has(t); t = t.before {
		list = append(list, t)
	}
	return list
}

func (t *tx) tree() ledger.Digest { return sha256.Sum256(fmt.Append(nil, t.serial)) }

// record is a machine's pledge in the recovery of a service.
type record struct {
	Service string
	boot.Pledge
}

// disk is a machine's folders. A copy of the value is a backup.
type disk struct {
	end    *tx      // nil without a ledger
	aside  *tx      // the end of the files that a recovery does not read
	trace  *service // a later service whose opening is in such files
	record record

	// The product sees neither of these.
	saw    []*service // opened services that other nodes showed while it recovered this one
	forgot []disk     // what the machine had before this disk
}

// leftovers returns what a node finds beside its ledger.
func (d *disk) leftovers() (left lineage.Leftovers) {
	if d.trace != nil {
		left.Add(d.trace.lineage.Newest(), "a trace")
	}
	if d.aside != nil {
		left.Signed = map[string]ledger.TxID{d.aside.service.key: d.aside.id}
	}
	return left
}

// newest returns the latest opened service in the files.
func (d *disk) newest() *service {
	if d.trace != nil && len(d.trace.lineage) > len(d.end.service.lineage) {
		return d.trace
	}
	return d.end.service
}

// knowsMore reports whether the machine has met an opened service that another one lacks.
func (d *disk) knowsMore(than *service) bool {
	lacks := func(s *service) bool { return !than.continues(s) }
	return d.end != nil &&
		(lacks(d.newest()) || d.end.service == than && slices.ContainsFunc(d.saw, lacks))
}

func (d *disk) holds(t *tx) bool { return d.end.has(t) || d.aside.has(t) }

// write replaces the ledger. What was seen in the recovery of another service ends with that.
func (d *disk) write(end *tx) {
	if d.end == nil || d.end.service != end.service {
		d.saw = nil
	}
	d.end = end
}

// replace puts another disk in the place of this one.
func (d *disk) replace(with disk) {
	with.forgot = append(slices.Clip(d.forgot), *d)
	*d = with
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func (d *disk) see(list ...*service) {
	for _, s := range list {
		if !slices.Contains(d.saw, s) {
			d.saw = append(slices.Clip(d.saw), s)
		}
	}
}
