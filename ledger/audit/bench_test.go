//go:build unix

package audit

import (
	"crypto/elliptic"
	"crypto/sha256"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/ledger/secret"
)

// Shape of the ledger of a busy service: each transaction is one private write of 256 bytes.
const (
	benchValue = 256
	perChunk   = 15_000 // about 5 MiB, as ledger.chunk_size has it
)

// writeLargeLedger writes a ledger with this many chunks and this many transactions for each
// signature. It returns the folder.
func (f *ledgerForge) writeLargeLedger(chunks, perSignature int) string {
	dir := f.t.TempDir()
	value := string(make([]byte, benchValue))
	for range chunks {
		first := f.id.Seqno + 1
		if first == 2 { // the first transaction is there already
			first = 1
		}
		for f.id.Seqno < first+perChunk-1 {
			if (f.id.Seqno+1)%uint64(perSignature) != 0 {
				f.add(writeRow("records", fmt.Sprintf("record %d", f.id.Seqno), value))
				continue
			}
			before := f.tree
			f.sign(nil)
			// The next tree begins with this signature, as in a service.
			f.from, f.peaks = f.id.Seqno, before
		}
		b := binary.LittleEndian.AppendUint64(nil, uint64(fileHeaderSize+len(f.out)))
		b = append(b, f.out...)
		for _, start := range f.starts {
			b = binary.LittleEndian.AppendUint32(b, start)
		}
		writeFile(f.t, filepath.Join(dir, fmt.Sprintf("ledger_%d-%d.committed", first, f.id.Seqno)),
			b)
		f.out, f.starts = f.out[:0], f.starts[:0]
	}
	return dir
}

var largeTo = flag.String("large", "", "folder for the ledgers of TestWriteLargeLedgers")

// TestWriteLargeLedgers makes those with which tests/bench/RESULTS.md measures the explorer.
func TestWriteLargeLedgers(t *testing.T) {
	if *largeTo == "" {
		t.Skip("skipped: -large names no folder")
	}
	for _, chunks := range []int{4, 32} {
		from := newForgeOn(t, elliptic.P384()).writeLargeLedger(chunks, 500)
		to := filepath.Join(*largeTo, fmt.Sprint(chunks*perChunk))
		if err := os.CopyFS(to, os.DirFS(from)); err != nil {
			t.Fatal(err)
		}
	}
}

// hashFiles reads the files of a folder and hashes them, on one core.
func hashFiles(t testing.TB, dir string) (size int64) {
	h := sha256.New()
	for _, name := range glob(t, dir, "ledger_*") {
		in, err := os.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		n, err := io.Copy(h, in)
		if err != nil {
			t.Fatal(err)
		}
		_ = in.Close()
		size += n
	}
	return size
}

// computeRoot reads the files of a folder and computes the tree over their entries, on one core.
// That is the least work that checking a root takes.
func computeRoot(t testing.TB, dir string) (size int64) {
	tree := merkle.New()
	var e ledger.Entry
	for _, name := range glob(t, dir, "ledger_*") {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		end := int64(binary.LittleEndian.Uint64(b)) // where the table of positions begins
		for rest := b[fileHeaderSize:end]; len(rest) > 0; rest = rest[e.Header.Total():] {
			h, err := ledger.ParseHeader(rest)
			if err != nil {
				t.Fatal(err)
			}
			if err := e.Parse(rest[:h.Total()]); err != nil {
				t.Fatal(err)
			}
			tree.Append(e.Leaf())
		}
		size += int64(len(b))
	}
	if tree.Root().IsZero() {
		t.Fatal("no root")
	}
	return size
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkVerify compares an audit with reading and hashing the same files, as bytes and entry by
// entry up to the root.
func BenchmarkVerify(b *testing.B) {
	// at Concordat's 50 signatures a second; at CCF's default
	for _, perSignature := range []int{500, 5000} {
		f := newForgeOn(b, elliptic.P384()) // the default of services; other tests save the time
		dir := f.writeLargeLedger(16, perSignature)
		b.Run(fmt.Sprintf("%d transactions a signature", perSignature), func(b *testing.B) {
			f.benchAgainstBaselines(b, dir)
		})
	}
}

func (f *ledgerForge) benchAgainstBaselines(b *testing.B, dir string) {
	for name, run := range map[string]func() int64{
		"hash":    func() int64 { return hashFiles(b, dir) },
		"root":    func() int64 { return computeRoot(b, dir) },
		"public":  func() int64 { return f.verifyDir(dir, nil) },
		"private": func() int64 { return f.verifyDir(dir, f.secret) },
	} {
		b.Run(name, func(b *testing.B) {
			before, size := cpuTime(), int64(0)
			for b.Loop() {
				size = run()
			}
			// CPU time tells more on a machine that also does other things.
			b.ReportMetric(float64((cpuTime()-before).Nanoseconds())/float64(b.N)/float64(size>>20),
				"cpu-ns/MiB")
			b.SetBytes(size)
		})
	}
}

func (f *ledgerForge) verifyDir(dir string, key *secret.Secret) (size int64) {
	o := Options{ServiceCert: f.serviceCert, Progress: func(p Progress) { size = p.Total }}
	if key != nil {
		o.Secrets = map[ledger.Seqno]*secret.Secret{1: key}
	}
	if r := mustVerify(f.t, o, dir); !r.OK() || r.LastSigned != r.Last {
		f.t.Fatalf("%s", r.Summary())
	}
	return size
}

// TestMemoryIsBounded: the memory in use does not grow with the ledger.
func TestMemoryIsBounded(t *testing.T) {
	var peaks []uint64
	for _, chunks := range []int{2, 12} {
		f := newForge(t)
		dir := f.writeLargeLedger(chunks, 500)
		f.leaves, f.out = nil, nil
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		before, peak, stop := m.HeapAlloc, uint64(0), make(chan struct{})
		done := make(chan struct{})
		go func() { // ends with stop
			defer close(done)
			for {
				runtime.ReadMemStats(&m)
				peak = max(peak, m.HeapAlloc)
				select {
				case <-stop:
					return
				case <-time.After(time.Millisecond):
				}
			}
		}()
		began := cpuTime()
		size := f.verifyDir(dir, nil)
		verified := cpuTime()
		close(stop)
		<-done
		hashFiles(t, dir)
		t.Logf("%d MiB: %v of CPU to verify, %v to read and hash", size>>20,
			verified-began, cpuTime()-verified)
		peaks = append(peaks, peak-min(before, peak))
	}
	t.Logf("peaks over the heap before: %d KiB for 10 MiB, %d KiB for 60 MiB",
		peaks[0]>>10, peaks[1]>>10)
	if limit := uint64(runtime.GOMAXPROCS(0)+4) * 8 * blockBytes; slices.Max(peaks) > limit+8<<20 {
		t.Errorf("the heap grew by %d bytes, want at most %d", slices.Max(peaks), limit+8<<20)
	}
}
