package history

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
)

// savedReader is a Reader as a line of JSON. The leaves after Oldest follow that line as bytes,
// because there are megabytes of them, and the reader waits while it is saved.
type savedReader struct {
	Head    ledger.TxID     `json:"head"`
	Tables  []kv.MapBatch   `json:"tables"`
	Oldest  []byte          `json:"oldest"`           // a Merkle table whose peaks are roots.oldest
	Leaves  []byte          `json:"leaves,omitempty"` // where earlier versions had them
	Misses  int             `json:"misses"`
	Summary Summary         `json:"summary"`
	Cut     bool            `json:"cut"`
	Signed  ledger.TxID     `json:"signed"`
	Root    string          `json:"root"`
	Older   map[string]bool `json:"older"`
}

// Begin returns a view of the framework's public tables after the last entry read. Any goroutine
// may call it, and must release the view.
func (r *Reader) Begin() *kv.Tx { return r.state.store.Begin() }

// Save returns the state of the reader, for Resume. It must be kept in a safe place: a change there
// changes what the next reader believes.
func (r *Reader) Save() ([]byte, error) {
	s := savedReader{
		Head: r.state.head, Misses: r.roots.misses, Summary: r.summary, Cut: r.rootMismatch,
		Signed: r.lastSignature.id, Root: r.lastSignature.root, Older: map[string]bool{},
		Oldest: merkle.MarshalTable(r.roots.oldest.Size(), r.roots.oldest, []ledger.Digest{{}}),
	}
	for nonce := range r.legacyNonces {
		s.Older[hex.EncodeToString([]byte(nonce))] = true
	}
	tx := r.Begin()
	defer tx.Release()
	for _, m := range tx.Maps() {
		table := kv.MapBatch{Name: m.Name, Row: kv.MapRow{Version: m.Version}}
		tx.Map(m.Name).ForEachVersion(func(row kv.Row) bool {
			row.Key, row.Value = bytes.Clone(row.Key), bytes.Clone(row.Value)
			table.Puts = append(table.Puts, row)
			return true
		})
		s.Tables = append(s.Tables, table)
	}
	b, err := json.Marshal(&s)
	b = append(slices.Grow(b, 1+len(r.roots.leaves)*len(ledger.Digest{})), '\n')
	for i := range r.roots.leaves {
		b = append(b, r.roots.leaves[i][:]...)
	}
	return b, errors.Join(tx.Err(), err)
}

// Resume returns a reader that continues where the one of Save was. replay is as for New.
func Resume(state []byte, replay Replayer) (*Reader, error) {
	r := New(replay)
	s := savedReader{Summary: r.summary}
	line, leaves, _ := bytes.Cut(state, []byte("\n"))
	err := json.Unmarshal(line, &s)
	if err == nil {
		err = r.restore(&s, slices.Concat(s.Leaves, leaves))
	}
	if err != nil {
		return nil, fmt.Errorf("the saved history of governance: %w", err)
	}
	return r, nil
}

func (r *Reader) restore(s *savedReader, leaves []byte) error {
	oldest, err := merkle.ParseTable(s.Oldest)
	if err != nil {
		return err
	}
	r.roots = rootHistory{hashed: oldest.Peaks(), oldest: oldest.Peaks(), misses: s.Misses}
	size := len(ledger.Digest{})
	for leaf := range slices.Chunk(leaves[:len(leaves)/size*size], size) {
		r.roots.appendLeaf(ledger.Digest(leaf))
	}
	if r.roots.size() != s.Head.Seqno+1 || s.Summary.States == nil {
		return errors.New("its parts do not fit each other")
	}
	for text := range s.Older {
		nonce, err := hex.DecodeString(text)
		if err != nil {
			return err
		}
		r.legacyNonces[string(nonce)] = true
	}
	r.summary, r.rootMismatch, r.lastSignature, r.state.head = s.Summary, s.Cut, signaturePoint{
		s.Signed, s.Root,
	}, s.Head
	if s.Head.IsZero() {
		return nil
	}
	return r.state.store.Load(s.Head, func() (table kv.MapBatch, ok bool, err error) {
		if len(s.Tables) > 0 {
			table, s.Tables, ok = s.Tables[0], s.Tables[1:], true
		}
		return table, ok, nil
	})
}
