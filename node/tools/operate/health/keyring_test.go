package health

import (
	"strings"
	"testing"
	"time"

	"concordat/governance/organisation"
	"concordat/ledger/keyring"
	"concordat/tests/fixture"
)

func TestTheKeyringIsJudged(t *testing.T) {
	type status = keyring.Status
	const now, grace = 1_000_000, 8 * 3600
	const due = now - grace - 3600 - 600
	files := []keyring.Name{{ID: "ab", Era: 2}}
	for _, c := range []struct {
		change   func(*status)
		severity Severity
		want     string
	}{
		{func(k *status) { *k = status{} }, None, ""},
		{func(*status) {}, None, "on 2 of 2 nodes; a follower or backup has a copy; 5 erasures"},
		{func(k *status) { k.Record = nil }, NotReady, "not ready"},
		{func(k *status) { k.Record.Ready = false }, NotReady, "not ready"},
		{func(k *status) { k.Nodes = []keyring.NodeStatus{{}} }, NotReady, "LOST"},
		{func(k *status) { k.Nodes = []keyring.NodeStatus{{}} }, NotReady, "accept_keyring_loss --keyring ab_2"},
		{func(k *status) { k.Nodes = []keyring.NodeStatus{{}, {Silent: true}} }, NotReady, "not found yet"},
		{func(k *status) { k.Nodes = []keyring.NodeStatus{{Files: files}} }, NotReady, "not loaded yet"},
		{func(k *status) { k.Nodes = []keyring.NodeStatus{{}, {Files: files, MissingKeys: 2}} }, NotReady, "incomplete: the nodes' files"},
		{func(k *status) { k.Nodes = []keyring.NodeStatus{{Files: files, MissingKeys: 2}} }, NotReady, "erase 2 subjects, and keep all others, with `concordat gov new accept_keyring_loss --keyring ab_2"},
		{func(k *status) { k.Nodes[1].Loaded = false }, NotReady, "node b… lacks the keyring"},
		{func(k *status) { k.Nodes[1] = keyring.NodeStatus{Silent: true} }, None, "on 1 of 2"},
		{func(k *status) { k.Nodes[1].Damaged = files }, Notice, "node b… has a damaged file"},
		{func(k *status) { k.Nodes[1].DiskError = true }, Notice, "cannot read, write or remove"},
		{func(k *status) { k.Members[0].Report = nil }, Notice, "NO follower or backup"},
		{func(k *status) { k.Record.ID = "cd" }, Notice, "NO follower or backup"},
		{func(k *status) { k.Members, k.Nodes[0].BackupFiles = nil, files }, None, "has a copy"},
		{func(k *status) { k.Completed, k.Members[0].RetainsSince = 3, due }, None, "2 not complete (grace period: 8 hours); older keyrings may be left with bob"},
		{func(k *status) { k.Members[0].RetainsSince = due - 1 }, Notice, "bob may still have a key"},
		{func(k *status) { k.Nodes[1].RetainsSince = due - 1 }, Notice, "node b may still have"},
		{func(k *status) {
			k.Members[0].Backups = []keyring.BackupStatus{{Label: "nightly", RetainsSince: due - 1}}
		}, Notice, "bob's backup nightly may"},
		{func(k *status) { k.Nodes[1].Foreign = files }, Notice, "of another service"},
		{func(k *status) { k.ErasedByRecoveries = 2 }, None, "5 erasures (2 by a recovery"},
		{func(k *status) { k.Subjects, k.MaxSubjects = 19, 30 }, None, "5 erasures"},
		{func(k *status) { k.Subjects, k.MaxSubjects = 20, 30 }, Notice, "20 of at most 30 subjects"},
		{func(k *status) { k.Subjects, k.MaxSubjects = 30, 30 }, NotReady, "takes no new subject"},
	} {
		f := &Facts{Keyring: &status{
			Enabled: true, Record: &keyring.Record{ID: "ab", Era: 2, Grace: grace, Ready: true},
			Erasures: 5, Completed: 5, MaxErasures: 100,
			Nodes:   []keyring.NodeStatus{{NodeID: "a", Loaded: true}, {NodeID: "b", Loaded: true}},
			Members: []keyring.MemberStatus{{MemberID: "m", Report: &keyring.Report{Files: files}}},
		}}
		f.Organisations = organisation.List{organisation.FromMember("m", []byte(`{"name":"bob"}`))}
		f.Organisations[0].Nodes = []organisation.Node{{ID: "a"}}
		c.change(f.Keyring)
		var s Summary
		s.judgeKeyring(f, time.Unix(now, 0))
		text := s.Problem + s.Keyring + strings.Join(s.Tasks, "\n")
		fixture.Equal(t, s.Severity, c.severity, text)
		fixture.Equal(t, text == "", c.want == "", text)
		fixture.Contains(t, text, c.want)
	}
}
