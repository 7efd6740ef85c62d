package follow

import (
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/node/cluster/membership"
	"concordat/node/tools/follow/verified"
	"concordat/node/tools/recover/backup"
)

// updateEvidence verifies the nodes that become trusted in the first of some entries, and forgets
// those that no longer are. The entries reach to a signature.
func (v *verifier) updateEvidence(entries []ledger.Entry) (found []verified.Evidence) {
	m, _ := entries[0].Public.Writes.Map(tables.NodesInfo)
	for _, w := range m.Writes {
		id := escape.Line(string(w.Key))
		same := func(e verified.Evidence) bool { return e.Node == id }
		var row tables.NodeInfo
		if jsondoc.Unmarshal(w.Value, &row) != nil || row.Status != tables.NodeTrusted {
			v.Evidence = slices.DeleteFunc(slices.Clone(v.Evidence), same)
		} else if v.opts.Verify != nil && !slices.ContainsFunc(v.Evidence, same) {
			found = append(found, v.verifyEvidence(id, &row, entries))
		}
	}
	v.Evidence = append(slices.Clip(v.Evidence), found...)
	return found
}

func (v *verifier) verifyEvidence(id string, row *tables.NodeInfo,
	entries []ledger.Entry) verified.Evidence {
	var at time.Time
	for i, signs := 0, false; !signs; i++ {
		at, signs = backup.SignedAt(&entries[i])
	}
	e := verified.Evidence{Node: id, Format: escape.Line(string(row.QuoteInfo.Format))}
	c, err := v.opts.Verify(id, row, at)
	if err != nil {
		e.Fault = escape.Line(err.Error())
		v.opts.Log.Warn("the evidence of a trusted node does not verify", "node", id,
			"transaction", entries[0].ID().String(), "reason", e.Fault)
		return e
	}
	e.Measurement, e.HostData, e.TCBStatus, e.Debug = c.Measurement, c.HostData, c.Status, c.Debug
	e.FirmwareOnly, e.FirmwareFlaws = c.FirmwareOnly, membership.FirmwareFlaws(c)
	return e
}
