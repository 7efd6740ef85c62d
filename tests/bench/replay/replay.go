// Package replay measures private recovery: how fast the private part of a ledger is restored,
// compared with a loop that only decrypts and hashes it.
package replay

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/prefix"
	"concordat/ledger/secret"
	"concordat/ledger/store"
	"concordat/node/recovery/private"
	"concordat/tests/bench/machine"
	"concordat/tests/bench/peers"
)

// The measured ledger: each transaction writes 256 bytes to a private map, with a signature
// transaction from time to time.
const (
	txCount         = 300_000
	valueSize       = 256
	txsPerSignature = 500
)

// Peer measures a ledger with this number of keys.
func Peer(keys int) peers.Peer {
	start := func(int) (*peers.Target, error) {
		p, err := makePrivateLedger(keys)
		var cpu, graft float64
		row := func(name, unit string, f func() (float64, error)) peers.Operation {
			return peers.Operation{
				Name: name, Unit: unit, Shapes: peers.Connections(0),
				Figure: func(time.Duration) (float64, error) { return f() },
			}
		}
		return &peers.Target{Stop: func() {}, Operations: []peers.Operation{
			row("transactions", "a second", func() (rate float64, err error) {
				rate, cpu, graft, err = p.measureRecovery(keys)
				return rate, err
			}),
			row("CPU of a transaction", "µs", func() (float64, error) { return cpu, nil }),
			row("rows put into the live state", "a second", func() (float64, error) {
				return graft, nil
			}),
			row("transactions only decrypted and hashed", "a second", p.measureBaseline),
		}}, err
	}
	return peers.Peer{Name: fmt.Sprintf("private recovery, %d keys", keys), Start: start}
}

// privateLedger is a ledger in memory.
type privateLedger struct {
	raw  []byte
	ends []int // of each entry
	key  *secret.Secret
	root ledger.Digest
}

// At implements prefix.Secrets.
func (p *privateLedger) At(ledger.Seqno) (prefix.Secret, bool) { return p.key, true }

// Announced implements prefix.Secrets.
func (*privateLedger) Announced(ledger.TxID, ledger.WriteSet) (prefix.Secret, bool) {
	return nil, false
}

func makePrivateLedger(keys int) (p *privateLedger, err error) {
	p = &privateLedger{}
	if p.key, err = secret.FromBytes(bytes.Repeat([]byte{1}, secret.Size)); err != nil {
		return nil, err
	}
	var tree merkle.Frontier
	tree.Append(ledger.Digest{}) // every tree has this leaf before the first transaction
	value := make([]byte, valueSize)
	for n := ledger.Seqno(1); n <= txCount; n++ {
		w := ledger.MapWrites{
			Name: "records", Writes: []ledger.Write{{Key: fmt.Appendf(nil, "record %d",
				n*7919%uint64(keys)), Value: value}},
		}
		if n%txsPerSignature == 0 {
			row := fmt.Appendf(nil, `{"root":"%s","seqno":%d,"view":2}`, tree.Root().Hex(), n)
			w = ledger.MapWrites{
				Name: prefix.SignaturesTable, Writes: []ledger.Write{{
					Key: prefix.SingletonKey, Value: row,
				}},
			}
		}
		var leaf ledger.Digest
		p.raw, _, leaf, err = ledger.AppendEntry(p.raw, ledger.TxID{View: 2, Seqno: n}, 0,
			ledger.Digest{}, ledger.WriteSet{w}, p.key)
		if err != nil {
			return nil, err
		}
		tree.Append(leaf)
		p.ends = append(p.ends, len(p.raw))
	}
	p.root = tree.Root()
	return p, nil
}

// readEntries serves private.Replay.Entries.
func (p *privateLedger) readEntries(first, last ledger.Seqno,
	maxBytes int) ([]byte, ledger.Seqno, error) {
	from, n := 0, first
	if first > 1 {
		from = p.ends[first-2]
	}
	for n < last && p.ends[n]-from <= maxBytes {
		n++
	}
	return slices.Clone(p.raw[from:p.ends[n-1]]), n + 1, nil
}

// measureBaseline only decrypts and hashes, on one core.
func (p *privateLedger) measureBaseline() (rate float64, err error) {
	began, from, sum := time.Now(), 0, byte(0)
	for _, end := range p.ends {
		e, err := ledger.ParseEntry(p.raw[from:end])
		if err == nil {
			_, err = p.key.OpenBytes(e)
		}
		if err != nil {
			return 0, err
		}
		digest := sha256.Sum256(p.raw[from:end])
		sum, from = sum^digest[0], end
	}
	_ = sum
	return txCount / time.Since(began).Seconds(), nil
}

// measureRecovery runs one private recovery, on disk. It returns transactions a second,
// microseconds of CPU for each, and the rows a second that are added to the live state.
func (p *privateLedger) measureRecovery(keys int) (rate, cpu, graft float64, err error) {
	dir, err := os.MkdirTemp("", "bench-recovery-")
	if err != nil {
		return 0, 0, 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	r := &private.Replay{
		Dir: dir + "/shadow", Entries: p.readEntries, Secrets: p,
		ViewAt: func(ledger.Seqno) ledger.View { return 2 },
		Last:   ledger.TxID{View: 2, Seqno: txCount}, Root: p.root,
	}
	began, used := time.Now(), machine.CPU(os.Getpid())
	shadow, err := r.Run(context.Background())
	if err != nil {
		return 0, 0, 0, err
	}
	defer func() { err = errors.Join(err, shadow.Close()) }()
	rate, cpu = txCount/time.Since(began).Seconds(),
		float64((machine.CPU(os.Getpid())-used).Microseconds())/txCount
	base, err := store.Open(store.Options{Dir: dir + "/live"})
	if err != nil {
		return 0, 0, 0, err
	}
	live := kv.New(base, kv.Options{})
	defer func() { err = errors.Join(err, live.Close()) }()
	held := live.Begin()
	defer held.Release()
	began = time.Now()
	err = shadow.Graft(live)
	return rate, cpu, float64(keys) / time.Since(began).Seconds(), err
}
