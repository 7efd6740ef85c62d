package sim

import (
	"bytes"
	"encoding/json"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/merkle"
)

// referenceLedger is the ledger, up to the last entry that any node called committed. It checks the
// form of each entry without the code under test.
type referenceLedger struct {
	chunkSize  uint64 // chunk size
	snapshotTx uint64
	forced     map[ledger.TxID]bool // those that asked for the end of a chunk

	raw           [][]byte // by seqno, from 1 on
	ids           []ledger.TxID
	signs         []bool
	keys          *keyring
	tree          merkle.Frontier
	leaves        []ledger.Digest // since the last signature transaction, that one included
	peaks         merkle.Frontier // before that
	signature     ledger.TxID
	views         []ledger.Seqno
	chunk         uint64 // bytes since a flagged entry
	wantsChunk    bool
	snapshot      ledger.Seqno // the last scheduled one
	recoveryStart ledger.Seqno // the first entry of a recovered service, which starts a chunk
	state         map[string][]keyVersion
	roots         []ledger.Digest // by seqno
}

// keyVersion is a value of a key, valid from a seqno on.
type keyVersion struct {
	seqno   ledger.Seqno
	value   string
	removed bool
}

func newReferenceLedger(p *runPlan, rec *sealRecord) *referenceLedger {
	t := &referenceLedger{
		chunkSize: p.chunkSize, snapshotTx: p.snapshotTx, forced: map[ledger.TxID]bool{},
		keys: newKeyring(rec), tree: merkle.New(), state: map[string][]keyVersion{},
	}
	t.leaves = []ledger.Digest{{}}
	t.roots = []ledger.Digest{t.tree.Root()}
	return t
}

func (t *referenceLedger) lastID() ledger.TxID {
	if len(t.ids) == 0 {
		return ledger.TxID{}
	}
	return t.ids[len(t.ids)-1]
}

// idAt returns the committed transaction at a seqno; zero for none yet.
func (t *referenceLedger) idAt(s ledger.Seqno) ledger.TxID {
	if s == 0 || s > uint64(len(t.ids)) {
		return ledger.TxID{}
	}
	return t.ids[s-1]
}

// isCommitted reports whether a transaction is committed.
func (t *referenceLedger) isCommitted(id ledger.TxID) bool {
	return !id.IsZero() && t.idAt(id.Seqno) == id
}

// isSignature reports whether a transaction is committed and a signature transaction.
func (t *referenceLedger) isSignature(id ledger.TxID) bool {
	return t.isCommitted(id) && t.signs[id.Seqno-1]
}

// appendEntry adds the next one. It returns the writes of the entry, and whether it is a signature
// transaction.
func (t *referenceLedger) appendEntry(raw []byte) (ws ledger.WriteSet, signature bool, err error) {
	e, err := ledger.ParseEntry(raw)
	if err != nil {
		return nil, false, err
	}
	id, last := e.ID(), t.lastID()
	if id.Seqno != last.Seqno+1 {
		return nil, false, fmt.Errorf("I4: %v follows %v", id, last)
	}
	if id.View < last.View || id.View > last.View && last != t.signature {
		return nil, false, fmt.Errorf("I7: %v follows %v, last signature %v", id, last, t.signature)
	}
	newView := id.View > last.View && id.Seqno > 1 && id.Seqno != t.recoveryStart
	for uint64(len(t.views)) < id.View {
		t.views = append(t.views, id.Seqno)
	}
	secret, _ := t.keys.At(id.Seqno)
	private, err := secret.Open(e)
	if err != nil {
		return nil, false, err
	}
	t.raw, t.ids = append(t.raw, bytes.Clone(raw)), append(t.ids, id)
	t.wantsChunk = t.wantsChunk || t.forced[id]
	ws = append(append(ws, private...), e.Public.Writes...) // "private" sorts first
	t.applyWrites(id.Seqno, ws)
	t.keys.addAnnounced(id, ws)
	sig := singleValue(e, "public:ccf.internal.signatures")
	t.signs = append(t.signs, sig != nil)
	switch {
	case (e.Header.Flags&ledger.FlagChunkBefore != 0) != (id.Seqno == t.recoveryStart):
		err = fmt.Errorf("%v has flags %d", id, e.Header.Flags)
	case sig != nil:
		err = t.checkSignature(e, sig)
	case e.Header.Flags&ledger.FlagChunkAfter != 0:
		err = fmt.Errorf("%v ends a chunk and is no signature", id)
	case newView:
		err = fmt.Errorf("view %d starts with %v, which is no signature", id.View, id)
	}
	t.tree.Append(e.Leaf())
	t.leaves = append(t.leaves, e.Leaf())
	t.roots = append(t.roots, t.tree.Root())
	t.chunk += e.Header.Total()
	if e.Header.Flags&ledger.FlagChunkAfter != 0 {
		t.chunk = 0
	}
	return ws, sig != nil, err
}

// checkSignature checks a signature transaction against the tree before it.
func (t *referenceLedger) checkSignature(e *ledger.Entry, sig []byte) error {
	var row struct {
		Root        string
		Seqno, View uint64
	}
	if err := json.Unmarshal(sig, &row); err != nil {
		return err
	}
	id := e.ID()
	if row.Root != t.tree.Root().Hex() || row.Seqno != id.Seqno || row.View != id.View {
		return fmt.Errorf("I4: the signature at %v is over another root", id)
	}
	if len(e.Public.Writes) != 3 || len(e.Sealed) != 0 || !e.Public.Claims.IsZero() {
		return fmt.Errorf("the signature at %v has other content", id)
	}
	want := merkle.MarshalTable(t.signature.Seqno, t.peaks, t.leaves)
	if !bytes.Equal(singleValue(e, "public:ccf.internal.tree"), want) {
		return fmt.Errorf("I13: the tree stored at %v is not the tree since %v", id, t.signature)
	}
	due := t.chunk >= t.chunkSize || t.wantsChunk
	if t.snapshotTx > 0 && id.Seqno-t.snapshot >= t.snapshotTx {
		t.snapshot, due = id.Seqno, true
	}
	if due != (e.Header.Flags&ledger.FlagChunkAfter != 0) {
		return fmt.Errorf("the signature at %v has flags %d after %d bytes, forced %v", id,
			e.Header.Flags, t.chunk, t.wantsChunk)
	}
	t.wantsChunk = false
	t.signature, t.peaks, t.leaves = id, t.tree, nil
	return nil
}

func (t *referenceLedger) applyWrites(s ledger.Seqno, ws ledger.WriteSet) {
	for _, m := range ws {
		for _, x := range m.Writes {
			k := stateKey(m.Name, string(x.Key))
			t.state[k] = append(t.state[k], keyVersion{seqno: s, value: string(x.Value)})
		}
		for _, key := range m.Removes {
			k := stateKey(m.Name, string(key))
			t.state[k] = append(t.state[k], keyVersion{seqno: s, removed: true})
		}
	}
}

func stateKey(mapName, key string) string { return mapName + "\x00" + key }

// valueAt returns the value of a key at a committed seqno.
func (t *referenceLedger) valueAt(stateKey string, at ledger.Seqno) (value string, ok bool) {
	v := t.versionAt(stateKey, at)
	return v.value, v.seqno != 0 && !v.removed
}

// versionAt returns the newest version of a key at a committed seqno.
func (t *referenceLedger) versionAt(stateKey string, at ledger.Seqno) (v keyVersion) {
	versions := t.state[stateKey]
	for i := len(versions) - 1; i >= 0; i-- {
		if versions[i].seqno <= at {
			return versions[i]
		}
	}
	return keyVersion{}
}

// rowAt returns a row of a table at a committed seqno, and since when it was so: 0 for no row.
func rowAt[V any](t *referenceLedger, table, key string,
	at ledger.Seqno) (row V, since ledger.Seqno) {
	v := t.versionAt(stateKey(table, key), at)
	if v.seqno == 0 || v.removed {
		return row, 0
	}
	if err := json.Unmarshal([]byte(v.value), &row); err != nil {
		panic(err)
	}
	return row, v.seqno
}

// forEachRow visits the rows of all committed tables at the end, in no order.
func (t *referenceLedger) forEachRow(f func(mapName, key, value string)) {
	for k, versions := range t.state {
		if v := versions[len(versions)-1]; !v.removed {
			name, key, _ := bytes.Cut([]byte(k), []byte{0})
			f(string(name), string(key), v.value)
		}
	}
}

func singleValue(e *ledger.Entry, name string) []byte {
	for _, w := range e.Public.Writes {
		if w.Name == name && len(w.Writes) == 1 {
			return w.Writes[0].Value
		}
	}
	return nil
}
