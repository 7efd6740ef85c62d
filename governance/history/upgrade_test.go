package history_test

import (
	"bytes"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

var newCode, oldCode, laterCode = strings.Repeat("11", 32), strings.Repeat("22", 32), strings.Repeat("33", 32)

// upgradedPlatform has an action that lists one part of the code, and a node with newCode.
type upgradedPlatform struct {
	name, part, add, table string
	digest                 string
	quote                  tables.QuoteInfo
}

var upgradedPlatforms = []upgradedPlatform{
	{"sgx", "measurement", "node_code", tables.NodesCodeIDs, newCode, tables.QuoteInfo{Format: tables.QuoteSGX}},
	{"tdx", "measurement", "node_code", tables.NodesCodeIDs, newCode, tables.QuoteInfo{Format: tables.QuoteTDX}},
	{"snp", "measurement", "snp_measurement", tables.NodesSNPMeasurements, newCode, tables.QuoteInfo{Format: tables.QuoteSNP}},
	{"snp", "host_data", "snp_host_data", tables.NodesSNPHostData, "", tables.QuoteInfo{
		Format: tables.QuoteSNP,
		Quote:  append(make([]byte, 0xC0), bytes.Repeat([]byte{0x11}, 32)...),
	}},
	{"azure-snp", "host_data", "snp_host_data", tables.NodesSNPHostData, newCode, tables.QuoteInfo{Format: tables.QuoteAzureSNP}},
}

func (w *world) decideAction(name, args string) {
	w.decide(`{"actions":[{"name":"` + name + `","args":` + args + `}]}`)
}

func codeArgs(code string) string {
	return strings.ReplaceAll(`{"code_id":"X","measurement":"X","host_data":"X","security_policy":""}`, "X", code)
}

func (w *world) trustRow(id string, row tables.NodeInfo) {
	row.Status = tables.NodePending
	w.commit(func(tx *kv.Tx) error { return tables.Nodes.Put(tx, id, row) })
	w.decideAction("transition_node_to_trusted", `{"node_id":"`+id+`","valid_from":"20260101000000Z"}`)
}

// newMovedWorld is a service whose last seat has moved.
func (p *upgradedPlatform) newMovedWorld(t *testing.T) *world {
	w := newWorld(t)
	w.open()
	tx := w.store.Begin()
	founders := tables.Bytes(tables.Nodes).Keys(tx)
	tx.Release()
	w.decideAction("add_"+p.add, codeArgs(oldCode))
	w.decideAction("add_"+p.add, codeArgs(newCode))
	w.decideAction("set_code_upgrade", `{"platform":"`+p.name+`","`+p.part+`":"`+newCode+`"}`)
	w.decideAction("add_"+p.add, codeArgs(laterCode))
	w.trustRow(freshNode, tables.NodeInfo{CodeDigest: p.digest, QuoteInfo: p.quote})
	for _, id := range founders {
		w.decideAction("remove_node", `{"node_id":"`+id+`"}`)
	}
	return w
}

func (p *upgradedPlatform) drop(tx *kv.Tx) error {
	tx.Map(p.table).Delete([]byte(oldCode))
	tx.Map(tables.CodeUpgradeTable).Delete(tables.Z8)
	return nil
}

func TestOldCodeIsDroppedWithoutAVote(t *testing.T) {
	for _, p := range upgradedPlatforms {
		w := p.newMovedWorld(t)
		w.commit(p.drop)
		w.checkNoDiscrepancies()
	}
}

func TestDropsThatNoVoteAllowed(t *testing.T) {
	p := upgradedPlatforms[0]
	for want, c := range map[string]struct {
		before func(w *world)
		also   func(tx *kv.Tx)
	}{
		"code_ids changes, but no proposal": {before: func(w *world) { w.decideAction("remove_code_upgrade", "null") }},
		"the new code is not listed":        {before: func(w *world) { w.decideAction("remove_node_code", codeArgs(newCode)) }},
		"has not moved": {before: func(w *world) {
			w.trustRow(deadNode, tables.NodeInfo{CodeDigest: oldCode, QuoteInfo: p.quote})
		}},
		"exactly the old code": {also: func(tx *kv.Tx) { tables.CodeIDs.Delete(tx, laterCode) }},
		"the entry writes":     {also: func(tx *kv.Tx) { fixture.Check(t, tables.CodeIDs.Put(tx, "44", tables.AllowedToJoin)) }},
		"members voted for none": {
			func(w *world) { w.decideAction("remove_code_upgrade", "null") },
			func(tx *kv.Tx) { fixture.Check(t, tables.Upgrading.Put(tx, tables.CodeUpgrade{})) },
		},
	} {
		w := p.newMovedWorld(t)
		if c.before != nil {
			c.before(w)
		}
		w.commit(func(tx *kv.Tx) error {
			err := p.drop(tx)
			if c.also != nil {
				c.also(tx)
			}
			return err
		})
		saysOf(t, w, len(w.entries), want)
	}
}

func TestOnlyTheCodeOfAnUpgradeTakesASeatAlone(t *testing.T) {
	p, operator := upgradedPlatforms[0], strings.Repeat("9", 64)
	for _, code := range []string{oldCode, laterCode} {
		w := p.newMovedWorld(t)
		c := &replacementChange{use: tables.Replacement{
			NodeID: livingNode, Replaces: deadNode, SilentSeconds: 60, Used: 1,
		}}
		c.in = tables.NodeInfo{
			CodeDigest: code, QuoteInfo: p.quote, Operator: operator, Status: tables.NodePending,
		}
		c.setAddress("a.example:1")
		w.trustRow(deadNode, c.in)
		w.commit(func(tx *kv.Tx) error { return tables.Nodes.Put(tx, livingNode, c.in) })
		w.decideAction("set_node_replacement", `{"operators":["`+operator+`"]}`)
		w.commit(func(tx *kv.Tx) error {
			c.use.Rule, _ = tx.Map(tables.NodesReplacement).Version(tables.Z8)
			c.out, _, _ = tables.Nodes.Get(tx, deadNode)
			c.in.Status, c.out.Status = tables.NodeTrusted, tables.NodeRetired
			return c.write(tx)
		})
		if code == oldCode {
			w.checkNoDiscrepancies()
		} else {
			saysOf(t, w, len(w.entries), "no other trusted node runs its code")
		}
	}
}
