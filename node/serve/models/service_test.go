package models

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/onnxtest"
	"concordat/js-apps/onnx/tensor"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
)

// testService is a service whose nodes share one state. A test runs their rounds itself.
type testService struct {
	t       *testing.T
	state   *kv.Store
	nodes   []*testNode
	primary int
	// stalled keeps new transactions from being committed.
	stalled bool
	elapsed atomic.Int64 // nanoseconds; uploads read the clock in the background
}

func (w *testService) now() time.Time          { return time.Unix(1e9, w.elapsed.Load()) }
func (w *testService) advance(d time.Duration) { w.elapsed.Add(int64(d)) }

// testNode is a Store with its view of the service.
type testNode struct {
	*Store
	frontend.Ledger
	w          *testService
	id         string
	dead, full bool
	log        bytes.Buffer
}

func newTestService(t *testing.T, nodes int, change ...func(*Config)) *testService {
	w := &testService{t: t, state: kv.NewMemory()}
	t.Cleanup(func() { _ = w.state.Close() })
	for range nodes {
		w.join(change...)
	}
	return w
}

func (w *testService) join(change ...func(*Config)) *testNode {
	n := &testNode{w: w, id: fmt.Sprint(len(w.nodes))}
	cfg := Config{
		Dir:          filepath.Join(w.t.TempDir(), "models"),
		HasFreeSpace: func(string, int64) bool { return !n.full },
		Limits: Limits{
			MaxFileSize: 1 << 30, MaxMemory: 1 << 30, MaxRunMemory: 1 << 30, Timeout: time.Minute,
			MaxConcurrent: 1, Threads: 1,
		},
		Fast: true, Ledger: func() frontend.Ledger { return n }, Nodes: n, Random: rand.Reader,
		Now: w.now, Log: slog.New(slog.NewTextHandler(&n.log, nil)),
	}
	for _, f := range change {
		f(&cfg)
	}
	n.Store = New(cfg)
	n.hasPrivateState.Store(true)
	w.t.Cleanup(func() { n.cancel(); n.goroutines.Wait() })
	w.nodes = append(w.nodes, n)
	return n
}

func (n *testNode) Begin() *kv.Tx      { return n.w.state.Begin() }
func (n *testNode) CanReplicate() bool { return n == n.w.nodes[n.w.primary] }

func (n *testNode) Submit(tx *kv.Tx, _ frontend.SubmitOptions) (ledger.TxID, error) {
	defer tx.Release()
	if !n.CanReplicate() {
		return ledger.TxID{}, refusal.ErrNotPrimary
	}
	id := ledger.TxID{View: 2, Seqno: n.w.state.Head().Seqno + 1}
	n.w.state.Apply(id, tx.WriteSet())
	return id, nil
}

func (n *testNode) WaitCommitted(context.Context, ledger.TxID) error {
	if n.w.stalled {
		return refusal.ErrInvalid
	}
	return nil
}

func (n *testNode) Voters() (voters, outgoing []string, ok bool) {
	return append(n.FileSources(), n.id), nil, n.CanReplicate()
}

func (n *testNode) FileSources() (ids []string) {
	for _, other := range n.w.nodes {
		if other != n {
			ids = append(ids, other.id)
		}
	}
	return ids
}

func (w *testService) node(id string) *testNode {
	return w.nodes[slices.IndexFunc(w.nodes, func(n *testNode) bool { return n.id == id })]
}

func (n *testNode) FetchModel(ctx context.Context, node, name string, to io.Writer) error {
	if n.w.node(node).dead {
		return refusal.ErrNotSent
	}
	return n.w.node(node).SendFile(ctx, name, to)
}

func (n *testNode) HasModel(_ context.Context, node, name string) (bool, error) {
	if n.w.node(node).dead {
		return false, errors.New("it does not answer")
	}
	return n.w.node(node).HasFile(name), nil
}

// runUntilIdle lets the living nodes do their work, until there is none left.
func (w *testService) runUntilIdle() {
	w.t.Helper()
	for range 3 {
		w.advance(maxFetchBackoff)
		for _, n := range w.nodes {
			if n.goroutines.Wait(); !n.dead {
				fixture.Check(w.t, errors.Join(n.reconcileFiles(w.t.Context()),
					n.runPrimaryRound(w.t.Context())))
			}
		}
	}
}

func (w *testService) write(f func(tx *kv.Tx) error) {
	w.t.Helper()
	tx := w.state.Begin()
	fixture.Check(w.t, f(tx))
	fixture.Must(w.nodes[w.primary].Submit(tx, frontend.SubmitOptions{}))(w.t)
}

// secretText is in the file of every model of these tests.
const secretText = "the_secret_weights"

// addModel returns a model that adds a number to its input, once for each of so many weights.
func addModel(number float32, weights int) []byte {
	return withOperator("Add", slices.Repeat([]float32{number}, weights))
}

func withOperator(op string, weights []float32) []byte {
	return (&onnxtest.Model{
		Inputs:  []onnxtest.Port{{Name: "x", Type: tensor.Float32, Shape: tensor.Shape{-1, 1}}},
		Outputs: []onnxtest.Port{{Name: "y"}},
		Weights: map[string]*tensor.Tensor{secretText: tensor.Vector(weights...)},
		Nodes:   []onnxtest.Node{{Op: op, In: "x " + secretText, Out: "y"}},
	}).Bytes()
}

func digestOf(file []byte) string { return ledger.Digest(sha256.Sum256(file)).Hex() }

func termsOf(file []byte) tables.ModelVersion {
	return tables.ModelVersion{
		Digest: digestOf(file), Size: int64(len(file)), Executor: onnx.Version,
		Callers: tables.Callers{Anyone: true},
	}
}

// vote replaces the versions of a name.
func (w *testService) vote(name string, versions ...tables.ModelVersion) {
	w.t.Helper()
	w.write(func(tx *kv.Tx) error {
		if len(versions) == 0 {
			tables.Models.Delete(tx, name)
			return nil
		}
		return tables.Models.Put(tx, name, tables.Model{Versions: versions})
	})
}

func (w *testService) find(name, digest string) *Version {
	w.t.Helper()
	tx := w.state.Begin()
	defer tx.Release()
	return fixture.Must(findVersion(tx, name, digest))(w.t)
}

// put sends a part of the version with a digest to the primary.
func (w *testService) put(name, digest, caller string, offset int,
	part []byte) (uploadProgress, error) {
	p, err := w.nodes[w.primary].receivePart(w.find(name, digest), caller, int64(offset), part)
	if err != nil {
		return p, uploadErrorResponse(err)
	}
	return p, nil
}

// upload sends a file in three parts, and waits for its check.
func (w *testService) upload(name string, file []byte) {
	w.t.Helper()
	offset := 0
	for part := range slices.Chunk(file, len(file)/3+1) {
		fixture.Must(w.put(name, digestOf(file), "alice", offset, part))(w.t)
		offset += len(part)
	}
	w.nodes[w.primary].goroutines.Wait()
}

// deploy makes a file the only version of a name, and ready.
func (w *testService) deploy(name string, file []byte) {
	w.t.Helper()
	w.vote(name, termsOf(file))
	w.upload(name, file)
	w.runUntilIdle()
}

// requireUploadState checks how far the primary says that the upload is.
func (w *testService) requireUploadState(name, state string) uploadProgress {
	w.t.Helper()
	n := w.nodes[w.primary]
	n.uploads.mu.Lock()
	defer n.uploads.mu.Unlock()
	p := n.progressLocked(w.find(name, ""), "alice")
	if p.State != state {
		w.t.Fatalf("model %s is %+v, want %s", name, p, state)
	}
	return p
}

func zeros(t *testing.T, rows int) map[string]*tensor.Tensor {
	x := fixture.Must(tensor.Zeros(tensor.Float32, tensor.Shape{rows, 1}))(t)
	return map[string]*tensor.Tensor{"x": x}
}

// run returns the first number that the default version makes of so many zeros.
func (n *testNode) run(name string, rows int) (float32, error) {
	out, err := n.Run(n.w.t.Context(), n.w.find(name, ""), zeros(n.w.t, rows))
	if err != nil {
		return 0, err
	}
	return tensor.Data[float32](out["y"])[0], nil
}

func (n *testNode) requireOutput(name string, want float32) {
	n.w.t.Helper()
	if got, err := n.run(name, 1); err != nil || got != want {
		n.w.t.Fatalf("node %s answers %v, %v; want %v", n.id, got, err, want)
	}
}

// requireFiles returns the paths of all files in the node's folder. None may have plain bytes.
func (n *testNode) requireFiles(want int) []string {
	n.w.t.Helper()
	paths := fixture.Must(filepath.Glob(filepath.Join(n.cfg.Dir, "*")))(n.w.t)
	if len(paths) != want {
		n.w.t.Fatalf("node %s has %q, want %d files", n.id, paths, want)
	}
	for _, path := range paths {
		if bytes.Contains(fixture.Must(os.ReadFile(path))(n.w.t), []byte(secretText)) {
			n.w.t.Errorf("%s has plain bytes", path)
		}
	}
	return paths
}

// requireError checks the code and some words of an error.
func requireError(t *testing.T, err error, code, words string) {
	t.Helper()
	var e *frontend.Error
	if !errors.As(err, &e) || e.Code != code || !strings.Contains(e.Message, words) {
		t.Fatalf("got %v, want %s with %q", err, code, words)
	}
}
