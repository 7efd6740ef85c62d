package auditreport

import (
	"bytes"
	"context"
	"slices"
	"time"

	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/audit"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/txtime"
	"concordat/node/tools/audit/rowtext"
)

// Moment is a transaction, with the time in the first signature that covers it.
type Moment struct {
	ID       string    `json:"transaction_id"`
	SignedAt time.Time `json:"signed_at,omitzero"`
}

// Period is a part of the ledger. To is nil for what still held at its end.
type Period struct {
	From *Moment `json:"from"`
	To   *Moment `json:"to,omitempty"`
}

// Member is one term of a member, from its admission to its removal.
type Member struct {
	ID   string `json:"member_id"`
	Name string `json:"name"`
	Period
	Active    bool `json:"was_active"`
	Proposals int  `json:"proposals"`
	Ballots   int  `json:"ballots"`
}

// Code is one version of something that members put in force.
type Code struct {
	Name   string `json:"name"`
	Digest string `json:"digest"`
	Period
}

// History checks governance, and collects who governed, and which code and grants they voted.
type History struct {
	reader   *history.Reader
	period   Period
	members  []*Member
	code     []*Code
	grants   []*Grant
	steps    []txtime.Step
	findings []string // the first discrepancies

	currentMembers     map[string]*Member // by id
	currentGrants      map[string]*Grant  // by name
	segments           txtime.SegmentReader
	modules, endpoints map[string][]byte
	unsigned           []*Moment // those that wait for the time of the next signature
}

// NewHistory returns the history before the first entry.
func NewHistory(replayer history.Replayer) *History {
	return &History{
		reader:         history.New(replayer),
		currentMembers: map[string]*Member{}, currentGrants: map[string]*Grant{},
		modules: map[string][]byte{}, endpoints: map[string][]byte{},
	}
}

// AddEntry reads the next entry. Nothing of e is kept.
func (h *History) AddEntry(ctx context.Context, e *ledger.Entry) error {
	ev, err := h.reader.Entry(ctx, e)
	if err != nil {
		return err
	}
	if h.period.From == nil {
		h.period.From = h.newMoment(e)
	}
	if ev != nil {
		h.countEvent(ev) // first, because a member's ballot may remove that member
	}
	h.applyMembers(e)
	h.applyCode(e)
	h.applyGrants(e)
	if segment, ends := h.segments.Add(e.Seqno, e.Public.Writes); ends {
		h.period.To = h.newMoment(e)
		if segment.Step != nil {
			h.steps = txtime.AppendStep(h.steps, *segment.Step)
		}
		for _, m := range h.unsigned {
			m.SignedAt = segment.SignedAt // zero in old ledgers of CCF
		}
		h.unsigned = nil
	}
	return nil
}

func (h *History) newMoment(e *ledger.Entry) *Moment {
	m := &Moment{ID: e.ID().String()}
	h.unsigned = append(h.unsigned, m)
	return m
}

func (h *History) countEvent(ev *history.Event) {
	for _, text := range ev.Discrepancies {
		if len(h.findings) < audit.DefaultMaxFindings {
			h.findings = append(h.findings, ev.ID+": "+text)
		}
	}
	switch m := h.currentMembers[ev.MemberID]; {
	case m == nil:
	case ev.Kind == history.Proposal:
		m.Proposals++
	case ev.Kind == history.Ballot:
		m.Ballots++
	}
}

func (h *History) applyMembers(e *ledger.Entry) {
	certs, _ := e.Public.Writes.Map(tables.MembersCerts)
	for _, w := range certs.Writes {
		if h.currentMembers[string(w.Key)] != nil {
			continue
		}
		m := &Member{ID: rowtext.Format(w.Key), Period: Period{From: h.newMoment(e)}}
		if cert, err := keys.ParseCertPEM(bytes.TrimRight(w.Value, "\x00")); err == nil {
			m.Name = cert.Subject.CommonName
		}
		h.members, h.currentMembers[string(w.Key)] = append(h.members, m), m
	}
	infos, _ := e.Public.Writes.Map(tables.MembersInfo)
	for _, w := range infos.Writes {
		var info tables.MemberInfo
		m := h.currentMembers[string(w.Key)]
		if m != nil && jsondoc.Unmarshal(w.Value, &info) == nil {
			m.Active = m.Active || info.Status == tables.MemberActive
		}
	}
	for _, id := range certs.Removes {
		if m := h.currentMembers[string(id)]; m != nil {
			m.To = h.newMoment(e)
			delete(h.currentMembers, string(id))
		}
	}
}

func (h *History) applyCode(e *ledger.Entry) {
	appChanged := false
	for _, m := range e.Public.Writes {
		switch m.Name {
		case tables.ModulesTable:
			applyRows(h.modules, &m)
			appChanged = true
		case tables.EndpointsTable:
			applyRows(h.endpoints, &m)
			appChanged = true
		case tables.Constitution, tables.BuiltinAppTable, tables.ModelsTable:
			for _, w := range m.Writes {
				h.replaceCode(e, codeName(m.Name, w.Key), rowDigests(m.Name, w.Value))
			}
			for _, key := range m.Removes {
				h.replaceCode(e, codeName(m.Name, key), nil)
			}
		}
	}
	if appChanged {
		h.replaceCode(e, "app", h.appDigest())
	}
}

func codeName(table string, key []byte) string {
	switch table {
	case tables.Constitution:
		return "constitution"
	case tables.BuiltinAppTable:
		return "built-in app"
	}
	return "model " + rowtext.Format(key)
}

// rowDigests returns the digests of a model's files, of a constitution's text, or else of the row.
func rowDigests(table string, row []byte) (digests []string) {
	var model tables.Model
	if table == tables.ModelsTable && jsondoc.Unmarshal(row, &model) == nil {
		for _, v := range model.Versions {
			digests = append(digests, v.Digest)
		}
		return digests
	}
	var text string
	if table == tables.Constitution && jsondoc.Unmarshal(row, &text) == nil {
		row = []byte(text)
	}
	return []string{hexDigest(row)}
}

func applyRows(rows map[string][]byte, m *ledger.MapWrites) {
	for _, w := range m.Writes {
		rows[string(w.Key)] = bytes.Clone(w.Value)
	}
	for _, key := range m.Removes {
		delete(rows, string(key))
	}
}

// appDigest returns what `concordat app digest` prints for the current app, if there is one.
func (h *History) appDigest() []string {
	if len(h.modules)+len(h.endpoints) == 0 {
		return nil
	}
	var hasher answer.AppHasher
	for key, source := range h.modules {
		hasher.AddModule([]byte(key), source)
	}
	for key, row := range h.endpoints {
		hasher.AddEndpoint([]byte(key), row)
	}
	return []string{hasher.Digest()}
}

// replaceCode makes the versions with these digests the ones in force under a name.
func (h *History) replaceCode(e *ledger.Entry, name string, digests []string) {
	for _, c := range h.code {
		if c.Name != name || c.To != nil {
			continue
		}
		if i := slices.Index(digests, c.Digest); i >= 0 {
			digests = slices.Delete(digests, i, i+1)
		} else {
			c.To = h.newMoment(e)
		}
	}
	for _, digest := range digests {
		h.code = append(h.code, &Code{name, digest, Period{From: h.newMoment(e)}})
	}
}
