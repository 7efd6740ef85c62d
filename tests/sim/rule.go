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

// In half of the runs members vote a rule, and by it new nodes take the places of dead ones. The
// code that decides is the product's: a membership.Keeper on each node, and membership.Joins for
// the requests of new nodes.

// hurry is how much faster time passes for that code. Its times are whole seconds, and a run is
// short.
const hurry = 10

// drawRuled reports whether a run has the rule. Its random number is its own, as in drawDisaster.
func drawRuled(seed uint64) bool { return rand.New(rand.NewPCG(seed, 17)).IntN(2) == 0 }

// newerCode is allowed to join, and at first no node runs it.
const newerCode = "newer"

// lastUses is the number of uses in the rule that is in force when all faults have ended.
const lastUses = 1000

// govern opens the service and votes the rule. It reports whether there was something to do.
func (w *world) govern(l *node) bool {
	tx := l.store.Begin()
	defer tx.Release()
	service, _, _ := tables.Service.Get(tx)
	if service.Status != tables.ServiceOpen && (w.healing || w.chance(40)) {
		return w.vote(l, tx, open)
	}
	rule, ruled, _ := tables.ReplacingNodes.Get(tx)
	use, _, _ := tables.Replaced.Get(tx)
	since, _ := tx.Map(tables.NodesReplacement).Version(tables.Z8)
	switch used := use.Rule == since && use.Used >= rule.Uses; {
	case w.healing:
		return rule.Uses != lastUses && w.vote(l, tx, func(tx *kv.Tx) error {
			return w.rule(tx, lastUses, 1)
		})
	case ruled && !w.chance(100) && (!used || !w.chance(10)):
		return false
	case ruled && w.chance(8):
		return w.vote(l, tx, func(tx *kv.Tx) error {
			tx.Map(tables.NodesReplacement).Delete(tables.Z8)
			return nil
		})
	}
	w.stats.Rules++
	return w.vote(l, tx, func(tx *kv.Tx) error { return w.rule(tx, 1+w.rng.IntN(4), 4) })
}

func open(tx *kv.Tx) error {
	return tables.Service.Put(tx, tables.ServiceInfo{Status: tables.ServiceOpen})
}

// begin writes what the rule needs into the first transaction of a service.
func begin(tx *kv.Tx) error {
	tables.VirtualHosts.Put(tx, hostData, tables.Z8)
	return errors.Join(
		tables.VirtualMeasure.Put(tx, tables.VirtualMeasurement, tables.AllowedToJoin),
		tables.VirtualMeasure.Put(tx, newerCode, tables.AllowedToJoin),
		tables.Service.Put(tx, tables.ServiceInfo{Status: tables.ServiceRecovering}))
}

func (w *world) rule(tx *kv.Tx, uses, seconds int) error {
	some := func() uint64 { return 1 + w.rng.Uint64N(uint64(seconds)) }
	return tables.ReplacingNodes.Put(tx, tables.ReplacementRule{
		SilentSeconds: some(), SettleSeconds: some(), Uses: uint64(uses), CertificateDays: 9,
	})
}

func (w *world) vote(l *node, tx *kv.Tx, do func(*kv.Tx) error) bool {
	if err := do(tx); err != nil {
		w.finding("a vote: %v", err)
	}
	_, err := w.sequence(l, tx, core.Request{})
	return err == nil
}

// machines starts new nodes where one died that has a vote.
func (w *world) machines() {
	w.after(w.jitter(time.Second/hurry), w.machines)
	newest := map[string]*node{}
	for _, n := range w.nodes {
		newest[n.machine] = n
		if n.misfit() && (w.healing || w.chance(30)) && (!w.votes(n.id) || w.mayLose(n)) {
			w.note("%s waits in vain and ends", n)
			n.dead = true
		}
	}
	for _, n := range slices.Clone(w.nodes) {
		if n.dead && w.group.status[n.id] == trusted && newest[n.machine].dead &&
			(w.healing || len(w.nodes) < maxNodes) {
			newest[n.machine] = w.newcomer(n)
		}
	}
}

// newcomer starts a node in the place of a dead one. Some run other code, and some are elsewhere
// than they say.
func (w *world) newcomer(old *node) *node {
	n := w.newJoiner(w.cache())
	n.host, n.machine, n.join.patient, n.join.asks = old.host, old.machine, false, true
	switch l := w.leader(); {
	case w.healing && l != nil:
		n.code = l.code
	case w.chance(8):
		n.code = newerCode
	case w.chance(8):
		n.machine = n.name
	}
	w.note("%s wants the place of %s", n, old)
	w.stats.Newcomers++
	n.after(w.latency(), n.apply)
	return n
}

// misfit reports whether a node asks for a place that it may never get.
func (n *node) misfit() bool {
	return !n.dead && n.join != nil && n.join.asks && !n.join.admitted &&
		(n.machine != n.host || n.code != tables.VirtualMeasurement)
}

// apply asks other nodes to let this one join, until it gets the keys.
func (n *node) apply() {
	w, peer := n.w, n.w.anyRunning()
	if n.join.admitted {
		return
	}
	n.after(w.jitter(5*tick), n.apply)
	if peer != nil && peer.pausedTo <= w.now && !w.apart(n, peer) {
		w.during(peer, func() { seat{peer}.answer(n) })
	}
}

// answer decides on a node's request to join, as POST /node/join does.
func (s seat) answer(who *node) {
	w := s.w
	give := &membership.Service{
		Secrets: s.keys.secrets(), Committed: s.store.Committed(),
		// or a service that is not open trusts it at once
		Caught: func(string) bool { return false },
	}
	tx := s.store.Begin()
	row := who.row(tables.NodePending)
	joins := membership.Joins{
		Evidence: evidence, Runs: func(id string) bool { return !w.byKey(id).dead },
	}
	answer, err := joins.Join(tx, give,
		&membership.Request{Info: row, Evidence: *membership.EvidenceOf(&row.QuoteInfo)},
		membership.Caller{Cert: who.cert, Primary: s.CanReplicate()})
	if err == nil && tx.Wrote() {
		_, _ = s.submit(tx) // the node asks again
		return
	}
	tx.Release()
	var refused *membership.Refusal
	switch {
	case errors.As(err, &refused) && refused.Reason == membership.BadState:
		who.dead = true
	case err != nil && refused == nil:
		w.finding("%s asks %s to join: %v", who, s, err)
	case err == nil && answer.Network != nil:
		s.hand(who)
	}
}

// hand gives the keys of the service to a new node. The trust in it must be committed, and may not
// be lost after that.
func (s seat) hand(who *node) {
	w, tx := s.w, s.store.Begin()
	defer tx.Release()
	at, _ := tx.Map(tables.NodesInfo).Version([]byte(who.key))
	trust := ledger.TxID{View: s.core.ViewAt(at), Seqno: at}
	w.note("%s gets the keys, because of %v", who, trust)
	w.stats.Admitted++
	who.join.admitted = true
	if !s.core.Reached().Covers(at) {
		w.finding("rule: %s gives the keys to %s before %v is committed", s, who, trust)
	}
	w.history.trusts[at] = trust
}

// secrets returns the secrets that a node knows.
func (k *keyring) secrets() *secret.Chain {
	c := &secret.Chain{}
	for i, from := range k.from {
		if err := c.Add(from, k.chain[i].Secret, nil); err != nil {
			panic(err)
		}
	}
	return c
}

// carryRule lets a node carry out the rule.
func (n *node) carryRule() {
	s := seat{n}
	k := &membership.Keeper{KeeperConfig: membership.KeeperConfig{
		Ledger: s, Submit: s.replace, Group: s.group, Look: s.look, Meet: s.meet, Secret: s.secret,
		Now: func() time.Time { return time.Unix(0, 0).Add(hurry * n.clock()) },
		Log: slog.New(slog.DiscardHandler),
	}}
	var check func()
	check = func() {
		n.after(n.w.jitter(time.Second/hurry), check)
		k.Check(context.Background())
	}
	n.after(n.w.jitter(time.Second/hurry), check)
}

func (s seat) look() membership.Sight {
	silent := map[string]time.Duration{s.key: 0}
	for _, p := range s.core.Peers() {
		silent[s.w.byID[p.ID].key] = hurry * tick * time.Duration(p.Silent)
	}
	return membership.Sight{
		Silent: silent, Election: hurry * election, Joining: evidence, Joined: evidence,
		Ready: func(id string) bool {
			n := s.w.byKey(id)
			return !n.faulty && n.pausedTo <= s.w.now && s.w.caughtUp(n.id)
		},
	}
}

var errNobody = errors.New("that node is not there")

func (s seat) meet(_ context.Context, id, address string) error {
	n := s.w.byKey(id)
	if n.dead || n.pausedTo > s.w.now || s.w.apart(s.node, n) || address != n.machine+":1" {
		return errNobody
	}
	return nil
}

// secret returns the start of the ledger secret in force. Sometimes there is a new one right after.
func (s seat) secret(*kv.Tx) (ledger.Seqno, error) {
	start := s.keys.from[len(s.keys.from)-1]
	if !s.w.healing && s.w.chance(5) {
		s.w.renewSecret(s.node)
	}
	return start, nil
}

// replace sequences a use of the rule. It checks what the ledger does not show: that a majority
// answers, and that no other change of the nodes may still be undone.
func (s seat) replace(tx *kv.Tx) (ledger.TxID, error) {
	heard, voters := 1, len(s.core.Group().Voters)
	for _, p := range s.core.Peers() {
		if p.Silent < electionTick {
			heard++
		}
	}
	if 2*heard <= voters {
		s.w.finding("rule: %s hears only %d of %d nodes, and replaces one", s, heard, voters)
	}
	now := s.store.Begin()
	last, _ := now.Map(tables.NodesInfo).Modified()
	now.Release()
	if committed := s.core.Committed(); last > committed.Seqno {
		s.w.finding("rule: %s replaces a node after the change at %d, and %v is committed", s, last,
			committed)
	}
	return s.submit(tx)
}

// checkUse compares a use of the rule with the committed state before it.
func (w *world) checkUse(id ledger.TxID, ws ledger.WriteSet) {
	if _, used := ws.Single(tables.ReplacementTable); !used {
		return
	}
	t, before := w.truth, id.Seqno-1
	use, _ := was[tables.Replacement](t, tables.ReplacementTable, ledger.SingleKey, id.Seqno)
	last, _ := was[tables.Replacement](t, tables.ReplacementTable, ledger.SingleKey, before)
	rule, since := was[tables.ReplacementRule](t, tables.NodesReplacement, ledger.SingleKey, before)
	service, _ := was[tables.ServiceInfo](t, tables.Service.Name, ledger.SingleKey, before)
	out, _ := was[tables.NodeInfo](t, tables.NodesInfo, use.Replaces, before)
	in, _ := was[tables.NodeInfo](t, tables.NodesInfo, use.NodeID, before)
	outNow, _ := was[tables.NodeInfo](t, tables.NodesInfo, use.Replaces, id.Seqno)
	inNow, _ := was[tables.NodeInfo](t, tables.NodesInfo, use.NodeID, id.Seqno)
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
		{"the code is known", w.runs(in.CodeDigest, before)},
		{"it gets the secret now", inNow.LedgerSecretSeqno != nil && *inNow.LedgerSecretSeqno == t.keys.from[key-1]},
	} {
		if !x.holds {
			w.finding("rule: not true at %v: %s: %+v", id, x.what, use)
		}
	}
	w.stats.Successions++
}

// runs reports whether a trusted node runs some code.
func (w *world) runs(digest string, at ledger.Seqno) bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool {
		row, _ := was[tables.NodeInfo](w.truth, tables.NodesInfo, n.key, at)
		return row.Status == tables.NodeTrusted && row.CodeDigest == digest
	})
}

func (w *world) byKey(key string) *node {
	id, _ := membership.RaftID(key)
	return w.byID[id]
}
