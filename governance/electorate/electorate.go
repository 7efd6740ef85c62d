// Package electorate records how the active members of a service changed, and says when a change
// has been seen. A recovery counts the members of the copy that it continues. So until a change is
// seen, a majority of the members before it can open a copy that lacks it.
//
// The protocol is in node/cluster/recovery/DESIGN.md. The package is pure.
package electorate

import (
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
)

// Change is an entry that changed the active members, after the first service opened.
type Change struct {
	At ledger.Seqno `json:"seqno"`
	// Former are the ids of the members that were active before it.
	Former []string `json:"former,omitempty"`
	// Inexact: it stands for all changes up to At, which are not known one by one. Former then has
	// the earliest active members that are known.
	Inexact bool `json:"inexact,omitempty"`
}

// Remembered has a key for each present member, with the seqno that its follower is known to
// remember durably, or 0. A removed member has none: its follower cannot be relied on.
type Remembered map[string]ledger.Seqno

// Missing returns the former members whose followers have yet to see the change, and how many of
// them must. Half of the former members are enough, since each majority has one of these. If needed
// exceeds the list, the removed members alone are a majority, and the change is never seen.
func (c Change) Missing(r Remembered) (members []string, needed int) {
	needed = (len(c.Former) + 1) / 2
	for _, id := range c.Former {
		seqno, stays := r[id]
		if seqno >= c.At {
			needed--
		} else if stays {
			members = append(members, id)
		}
	}
	if c.Inexact {
		needed = max(needed, len(members))
	}
	return members, max(needed, 0)
}

// IsSeen reports whether each majority of the former members has one whose follower remembers the
// change.
func (c Change) IsSeen(r Remembered) bool {
	_, needed := c.Missing(r)
	return needed == 0
}

// History has the active members and their changes. The zero value is that of an empty ledger.
// Copies share its slices, so these are replaced and never changed.
type History struct {
	Active  []string `json:"active,omitempty"`  // sorted
	Changes []Change `json:"changes,omitempty"` // the oldest first
	Opened  bool     `json:"opened"`
	// Written is the last entry that wrote to the table of members.
	Written ledger.Seqno `json:"written"`
}

// maxChanges bounds a history. Earlier changes become part of an inexact one.
const maxChanges = 64

// FromState returns the history of a state whose entries were not read, as from a snapshot.
func FromState(tx *kv.Tx) (h History) {
	tables.Members.EachReadable(tx, func(id string, m tables.MemberInfo) {
		if m.Status == tables.MemberActive {
			h.Active = append(h.Active, id)
		}
	})
	slices.Sort(h.Active)
	for _, m := range tx.Maps() {
		if m.Name == tables.MembersInfo {
			h.Written = m.Version
		}
	}
	service, exists, _ := tables.Service.Get(tx) // a row that cannot be read opens nothing
	h.Opened = exists && service.Status != tables.ServiceOpening
	if h.Opened {
		h.Changes = []Change{{At: h.Written, Former: h.Active, Inexact: true}}
	}
	return h
}

// Apply takes what the next entry writes to one table.
func (h *History) Apply(at ledger.Seqno, w ledger.MapWrites) {
	switch w.Name {
	case tables.MembersInfo:
		h.applyMembers(at, w)
	case tables.ServiceInfoTable:
		for _, write := range w.Writes {
			var row tables.ServiceInfo
			if jsondoc.Unmarshal(write.Value, &row) == nil && row.Status == tables.ServiceOpen {
				h.Opened = true
			}
		}
	}
}

func (h *History) applyMembers(at ledger.Seqno, w ledger.MapWrites) {
	active := slices.Clone(h.Active)
	remove := func(key []byte) {
		active = slices.DeleteFunc(active, func(id string) bool { return id == string(key) })
	}
	for _, key := range w.Removes {
		remove(key)
	}
	for _, write := range w.Writes {
		remove(write.Key)
		var row tables.MemberInfo
		if jsondoc.Unmarshal(write.Value, &row) == nil && row.Status == tables.MemberActive {
			active = append(active, string(write.Key))
		}
	}
	slices.Sort(active)
	if h.Opened && !slices.Equal(active, h.Active) {
		h.Changes = append(slices.Clone(h.Changes), Change{At: at, Former: h.Active})
		if len(h.Changes) > maxChanges {
			h.Changes = h.Changes[1:]
			h.Changes[0].Inexact = true
		}
	}
	h.Active, h.Written = active, at
}

// CompletedBy returns the changes. Another history of the same ledger replaces an inexact one, if
// it reaches that far and knows more.
func (h *History) CompletedBy(other *History) []Change {
	at := h.inexactUpTo()
	if other.Written < at || other.inexactUpTo() >= at {
		return h.Changes
	}
	earlier := slices.DeleteFunc(slices.Clone(other.Changes),
		func(c Change) bool { return c.At > at })
	return append(earlier, h.Changes[1:]...)
}

func (h *History) inexactUpTo() ledger.Seqno {
	if len(h.Changes) == 0 || !h.Changes[0].Inexact {
		return 0
	}
	return h.Changes[0].At
}
