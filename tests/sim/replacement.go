package sim

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"concordat/consensus/core"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/node/cluster/membership"
)

// In half of the runs members vote a rule, and by it new nodes take the seats of dead ones. The
// code that decides is the product's: a membership.Replacer on each node, and
// membership.JoinHandler for the requests of new nodes.

// timeScale is how much faster time passes for that code. Its times are whole seconds, and a run is
// short.
const timeScale = 10

// drawAutoReplace reports whether a run has the rule. Its random number is its own, as in
// drawDisaster.
func drawAutoReplace(seed uint64) bool { return rand.New(rand.NewPCG(seed, 17)).IntN(2) == 0 }

// singleUseExtension is how long a rule for one use stays in force after the faults have ended.
const singleUseExtension = 40 * electionTimeout

// hasSingleUseRule selects the runs in which members at first allow only one replacement. Other
// runs seldom have a dead node while their rule is used up.
func hasSingleUseRule(seed uint64) bool { return seed%10 == 4 }

// newerCode is allowed to join, and at first no node runs it.
const newerCode = "newer"

// finalRuleUses is the number of uses in the rule that is in force when all faults have ended.
const finalRuleUses = 1000

// runGovernance opens the service and votes the rule. It reports whether there was something to do.
func (w *world) runGovernance(l *node) bool {
	tx := l.store.Begin()
	defer tx.Release()
	service, _, _ := tables.Service.Get(tx)
	if service.Status != tables.ServiceOpen && (w.healing || w.oneIn(40)) {
		return w.applyProposal(l, tx, openService)
	}
	rule, ruled, _ := tables.ReplacingNodes.Get(tx)
	use, _, _ := tables.Replaced.Get(tx)
	since, _ := tx.Map(tables.NodesReplacement).Version(tables.Z8)
	switch used := use.Rule == since && use.Used >= rule.Uses; {
	case w.singleUseRule && w.now < w.length+singleUseExtension:
		return !ruled && w.applyProposal(l, tx, func(tx *kv.Tx) error {
			return w.putReplacementRule(tx, 1, 1)
		})
	case w.healing:
		return rule.Uses != finalRuleUses && w.applyProposal(l, tx, func(tx *kv.Tx) error {
			return w.putReplacementRule(tx, finalRuleUses, 1)
		})
	case ruled && !w.oneIn(100) && (!used || !w.oneIn(10)):
		return false
	case ruled && w.oneIn(8):
		return w.applyProposal(l, tx, func(tx *kv.Tx) error {
			tx.Map(tables.NodesReplacement).Delete(tables.Z8)
			return nil
		})
	}
	w.stats.Rules++
	return w.applyProposal(l, tx, func(tx *kv.Tx) error {
		return w.putReplacementRule(tx, 1+w.rng.IntN(4), 4)
	})
}

func openService(tx *kv.Tx) error {
	return tables.Service.Put(tx, tables.ServiceInfo{Status: tables.ServiceOpen})
}

// writeGenesisPolicy writes what the rule needs into the first transaction of a service.
func writeGenesisPolicy(tx *kv.Tx) error {
	tables.VirtualHosts.Put(tx, hostData, tables.Z8)
	return errors.Join(
		tables.VirtualMeasure.Put(tx, tables.VirtualMeasurement, tables.AllowedToJoin),
		tables.VirtualMeasure.Put(tx, newerCode, tables.AllowedToJoin),
		tables.Service.Put(tx, tables.ServiceInfo{Status: tables.ServiceRecovering}))
}

func (w *world) putReplacementRule(tx *kv.Tx, uses, seconds int) error {
	some := func() uint64 { return 1 + w.rng.Uint64N(uint64(seconds)) }
	return tables.ReplacingNodes.Put(tx, tables.ReplacementRule{
		SilentSeconds: some(), SettleSeconds: some(), Uses: uint64(uses), CertificateDays: 9,
	})
}

func (w *world) applyProposal(l *node, tx *kv.Tx, do func(*kv.Tx) error) bool {
	if err := do(tx); err != nil {
		w.failf("a vote: %v", err)
	}
	_, err := w.sequenceTx(l, tx, core.Request{})
	return err == nil
}

// restartMachines starts new nodes where one died that has a vote.
func (w *world) restartMachines() {
	w.scheduleAfter(w.jitter(time.Second/timeScale), w.restartMachines)
	newest := map[string]*node{}
	for _, n := range w.nodes {
		newest[n.machine] = n
		if n.isInadmissible() && (w.healing || w.oneIn(30)) && (!w.mayVote(n.id) || w.mayLose(n)) {
			w.tracef("%s waits in vain and ends", n)
			n.dead = true
		}
	}
	for _, n := range slices.Clone(w.nodes) {
		if n.dead && w.operator.status[n.id] == trusted && newest[n.machine].dead &&
			(w.healing || len(w.nodes) < maxNodes) {
			newest[n.machine] = w.startReplacement(n)
		}
	}
}

// startReplacement starts a node for the seat of a dead one. Some run other code, and some are
// elsewhere than they say.
func (w *world) startReplacement(old *node) *node {
	n := w.newJoiner(w.takeOldDisk())
	n.host, n.machine, n.join.waitsForMembership, n.join.requestsJoin = old.host, old.machine,
		false, true
	switch l := w.currentLeader(); {
	case w.healing && l != nil:
		n.code = l.code
	case w.oneIn(8):
		n.code = newerCode
	case w.oneIn(8):
		n.machine = n.name
	}
	w.tracef("%s wants the place of %s", n, old)
	w.stats.Newcomers++
	n.scheduleAfter(w.drawLatency(), n.requestJoin)
	return n
}

// isInadmissible reports whether a node requests a seat that it may never get.
func (n *node) isInadmissible() bool {
	return !n.dead && n.join != nil && n.join.requestsJoin && !n.join.admitted &&
		(n.machine != n.host || n.code != tables.VirtualMeasurement)
}

// requestJoin sends join requests to other nodes, until it gets the keys.
func (n *node) requestJoin() {
	w, peer := n.w, n.w.anyRunning()
	if n.join.admitted {
		return
	}
	n.scheduleAfter(w.jitter(5*tick), n.requestJoin)
	if peer != nil && peer.pausedTo <= w.now && !w.arePartitioned(n, peer) {
		w.runOnNode(peer, func() { membershipAdapter{peer}.handleJoin(n) })
	}
}

// handleJoin decides on a node's request to join, as POST /node/join does.
func (s membershipAdapter) handleJoin(joiner *node) {
	w := s.w
	give := &membership.Service{
		Secrets: s.keys.secretChain(), Committed: s.store.Committed(),
		// or a service that is not open trusts it at once
		CaughtUp: func(string) bool { return false },
	}
	tx := s.store.Begin()
	row := joiner.nodeRow(tables.NodePending)
	joins := membership.JoinHandler{
		Evidence: evidence, IsRunning: func(id string) bool { return !w.byKey(id).dead },
	}
	response, err := joins.Join(tx, give,
		&membership.Request{Info: row, Evidence: *membership.EvidenceOf(&row.QuoteInfo)},
		membership.Caller{Cert: joiner.cert, Primary: s.CanReplicate()})
	if err == nil && tx.Wrote() {
		_, _ = s.submitTx(tx) // the node asks again
		return
	}
	tx.Release()
	var refused *membership.Refusal
	switch {
	case errors.As(err, &refused) && refused.Reason == membership.BadState:
		joiner.dead = true
	case err != nil && refused == nil:
		w.failf("%s asks %s to join: %v", joiner, s, err)
	case err == nil && response.Network != nil:
		s.handOutKeys(joiner)
	}
}

// handOutKeys gives the keys of the service to a new node. The trust in it must be committed, and
// may not be lost after that.
func (s membershipAdapter) handOutKeys(joiner *node) {
	w, tx := s.w, s.store.Begin()
	defer tx.Release()
	at, _ := tx.Map(tables.NodesInfo).Version([]byte(joiner.key))
	trust := ledger.TxID{View: s.core.ViewAt(at), Seqno: at}
	w.tracef("%s gets the keys, because of %v", joiner, trust)
	w.stats.Admitted++
	joiner.join.admitted = true
	if !s.core.GroupCommit().Covers(at) {
		w.failf("rule: %s gives the keys to %s before %v is committed", s, joiner, trust)
	}
	w.history.trusts[at] = trust
}

// secretChain returns the secrets that a node knows.
func (k *keyring) secretChain() *secret.Chain {
	c := &secret.Chain{}
	for i, from := range k.from {
		if err := c.Add(from, k.chain[i].Secret, nil); err != nil {
			panic(err)
		}
	}
	return c
}

// startReplacer lets a node carry out the rule.
func (n *node) startReplacer() {
	s := membershipAdapter{n}
	k := &membership.Replacer{ReplacerConfig: membership.ReplacerConfig{
		Ledger: s, Submit: s.submitReplacement, Group: s.appliedGroup, Observe: s.observePeers,
		Probe: s.probeNode, Secret: s.currentSecretStart,
		Now: func() time.Time { return time.Unix(0, 0).Add(timeScale * n.localTime()) },
		Log: slog.New(slog.DiscardHandler),
	}}
	var check func()
	check = func() {
		n.scheduleAfter(n.w.jitter(time.Second/timeScale), check)
		k.Check(context.Background())
	}
	n.scheduleAfter(n.w.jitter(time.Second/timeScale), check)
}

func (s membershipAdapter) observePeers() membership.Observation {
	silent := map[string]time.Duration{s.key: 0}
	for _, p := range s.core.Peers() {
		silent[s.w.byID[p.ID].key] = timeScale * tick * time.Duration(p.SilentTicks)
	}
	return membership.Observation{
		Silent: silent, ElectionTimeout: timeScale * electionTimeout, JoinVerifier: evidence,
		PeerVerifier: evidence,
		Ready: func(id string) bool {
			n := s.w.byKey(id)
			return !n.faulty && n.pausedTo <= s.w.now && s.w.caughtUp(n.id)
		},
	}
}

var errNodeAbsent = errors.New("that node is not there")

func (s membershipAdapter) probeNode(_ context.Context, id, address string) error {
	n := s.w.byKey(id)
	if n.dead || n.pausedTo > s.w.now || s.w.arePartitioned(s.node, n) ||
		address != n.machine+":1" {
		return errNodeAbsent
	}
	return nil
}

// currentSecretStart returns the start of the ledger secret in force. Sometimes there is a new one
// right after.
func (s membershipAdapter) currentSecretStart(*kv.Tx) (ledger.Seqno, error) {
	start := s.keys.from[len(s.keys.from)-1]
	if !s.w.healing && s.w.oneIn(5) {
		s.w.renewSecret(s.node)
	}
	return start, nil
}

// submitReplacement sequences a use of the rule. It checks what the ledger does not show: that a
// majority answers, and that no other change of the nodes may still be undone.
func (s membershipAdapter) submitReplacement(tx *kv.Tx) (ledger.TxID, error) {
	heard, voters := 1, len(s.core.Group().Voters)
	for _, p := range s.core.Peers() {
		if p.SilentTicks < electionTick {
			heard++
		}
	}
	if 2*heard <= voters {
		s.w.failf("rule: %s hears only %d of %d nodes, and replaces one", s, heard, voters)
	}
	now := s.store.Begin()
	last, _ := now.Map(tables.NodesInfo).Modified()
	now.Release()
	if committed := s.core.Committed(); last > committed.Seqno {
		s.w.failf("rule: %s replaces a node after the change at %d, and %v is committed", s, last,
			committed)
	}
	return s.submitTx(tx)
}

// checkReplacement compares a use of the rule with the committed state before it.
func (w *world) checkReplacement(id ledger.TxID, ws ledger.WriteSet) {
	if _, used := ws.Single(tables.ReplacementTable); !used {
		return
	}
	t, before := w.reference, id.Seqno-1
	use, _ := rowAt[tables.Replacement](t, tables.ReplacementTable, ledger.SingleKey, id.Seqno)
	last, _ := rowAt[tables.Replacement](t, tables.ReplacementTable, ledger.SingleKey, before)
	rule, since := rowAt[tables.ReplacementRule](t, tables.NodesReplacement, ledger.SingleKey,
		before)
	service, _ := rowAt[tables.ServiceInfo](t, tables.Service.Name, ledger.SingleKey, before)
	out, _ := rowAt[tables.NodeInfo](t, tables.NodesInfo, use.Replaces, before)
	in, _ := rowAt[tables.NodeInfo](t, tables.NodesInfo, use.NodeID, before)
	outNow, _ := rowAt[tables.NodeInfo](t, tables.NodesInfo, use.Replaces, id.Seqno)
	inNow, _ := rowAt[tables.NodeInfo](t, tables.NodesInfo, use.NodeID, id.Seqno)
	if last.Rule != since {
		last.Used = 0
	}
	rows, _ := ws.Map(tables.NodesInfo)
	key := slices.IndexFunc(t.keys.from, func(s ledger.Seqno) bool { return s > id.Seqno })
	if key < 0 {
		key = len(t.keys.from)
	}
	for _, x := range []struct {
		what  string
		holds bool
	}{
		{"a rule is in force", since != 0 && use.Rule == since},
		{"the uses are counted", use.Used == last.Used+1 && use.Used <= rule.Uses},
		{"the node was silent", use.SilentSeconds >= rule.SilentSeconds},
		{"the service is open", service.Status == tables.ServiceOpen},
		{"one node leaves", out.Status == tables.NodeTrusted && outNow.Status == tables.NodeRetired},
		{"one node comes", in.Status == tables.NodePending && inNow.Status == tables.NodeTrusted},
		{"no other row changes", len(rows.Writes) == 2 && len(rows.Removes) == 0},
		{"it is the same place", w.byKey(use.NodeID).machine == w.byKey(use.Replaces).host},
		{"the code is known", w.isCodeTrusted(in.CodeDigest, before)},
		{"it gets the secret now", inNow.LedgerSecretSeqno != nil && *inNow.LedgerSecretSeqno == t.keys.from[key-1]},
	} {
		if !x.holds {
			w.failf("rule: not true at %v: %s: %+v", id, x.what, use)
		}
	}
	w.stats.Successions++
}

// isCodeTrusted reports whether a trusted node runs some code.
func (w *world) isCodeTrusted(digest string, at ledger.Seqno) bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool {
		row, _ := rowAt[tables.NodeInfo](w.reference, tables.NodesInfo, n.key, at)
		return row.Status == tables.NodeTrusted && row.CodeDigest == digest
	})
}

func (w *world) byKey(key string) *node {
	id, _ := membership.RaftID(key)
	return w.byID[id]
}
