package sim

import (
	"slices"
	"strings"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/prefix"
	"concordat/tests/sim/simfs"
)

// startFromSnapshot lets a joining node start from a snapshot of the state instead of the beginning
// of the ledger.
func (n *node) startFromSnapshot(at ledger.Seqno) {
	w := n.w
	w.tracef("%s starts from a snapshot at %v", n, w.reference.idAt(at))
	w.stats.FromSnapshots++
	n.base, n.fs = at, simfs.New()
	n.loadState(at)
	options, err := n.chunkOptions(), error(nil)
	options.First = at + 1
	if n.join.writer, err = chunk.Open(ledgerDir, options); err != nil {
		w.failf("%s: %v", n, err)
	}
	n.restartVerifier(w.reference.originAt(w, at))
}

// loadState gives the node the state at a committed seqno.
func (n *node) loadState(at ledger.Seqno) {
	w := n.w
	n.newStore()
	for i, from := range w.reference.keys.from {
		if from <= at+1 && from > n.keys.from[len(n.keys.from)-1] {
			n.keys.from, n.keys.chain = append(n.keys.from, from),
				append(n.keys.chain, w.reference.keys.chain[i])
		}
	}
	parts := w.reference.stateAt(at)
	err := n.store.Load(w.reference.idAt(at), func() (part kv.MapBatch, more bool, err error) {
		if len(parts) == 0 {
			return part, false, nil
		}
		part, parts = parts[0], parts[1:]
		return part, true, nil
	})
	if err != nil {
		w.failf("%s: load: %v", n, err)
	}
	n.written = n.written[:0]
	for _, id := range w.reference.ids[:at] {
		n.written = append(n.written, id.View)
	}
}

// snapshotPoint returns a seqno for a snapshot: the end of a chunk, such that no node still needs
// the entries before it. 0 for none.
func (w *world) snapshotPoint() ledger.Seqno {
	limit := w.reference.signature.Seqno
	for _, n := range w.nodes {
		if n.isRunning() {
			limit = min(limit, n.core.Committed().Seqno)
		}
	}
	for s := limit; s > 0 && s+300 > limit; s-- {
		if h, _ := ledger.ParseHeader(w.reference.raw[s-1]); h.Flags&ledger.FlagChunkAfter != 0 {
			return s
		}
	}
	return 0
}

// originAt returns what a snapshot says about the ledger before it.
func (t *referenceLedger) originAt(w *world, at ledger.Seqno) prefix.Origin {
	run := prefix.New(prefix.Origin{}, newKeyring(&w.sealed), t.snapshotTx,
		func(s ledger.Seqno) ledger.View {
			return t.idAt(s).View
		})
	for _, raw := range t.raw[:at] {
		if _, err := run.VerifyNext(raw); err != nil {
			w.failf("the ledger does not verify: %v", err)
			break
		}
	}
	return run.Origin()
}

// stateAt returns the state at a committed seqno, map by map.
func (t *referenceLedger) stateAt(at ledger.Seqno) (parts []kv.MapBatch) {
	maps := map[string]*kv.MapBatch{}
	for stateKey, versions := range t.state {
		name, key, _ := strings.Cut(stateKey, "\x00")
		for i := len(versions) - 1; i >= 0; i-- {
			v := versions[i]
			if v.seqno > at {
				continue
			}
			m := maps[name]
			if m == nil {
				m = &kv.MapBatch{Name: name}
				maps[name] = m
			}
			m.Row.Version = max(m.Row.Version, v.seqno)
			if !v.removed {
				m.Puts = append(m.Puts, kv.Row{
					Key: []byte(key), Value: []byte(v.value), Version: v.seqno,
				})
			}
			break
		}
	}
	for _, m := range maps {
		slices.SortFunc(m.Puts, func(a, b kv.Row) int {
			return strings.Compare(string(a.Key), string(b.Key))
		})
		parts = append(parts, *m)
	}
	slices.SortFunc(parts, func(a, b kv.MapBatch) int { return strings.Compare(a.Name, b.Name) })
	return parts
}
