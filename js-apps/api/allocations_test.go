package api

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"concordat/js-apps/runtime"
	"concordat/ledger"
	"concordat/tests/fixture"
)

// longText is so long that the engine takes memory of its own for it.
var longText = strings.Repeat("x", 600)

// longResults is a host whose results need many allocations.
type longResults struct{ ConsensusView }

func (longResults) LastCommitted() ledger.TxID { return ledger.TxID{View: 2, Seqno: 3} }

func (longResults) Drop(uint64) bool { return false }

func (longResults) StateRange(context.Context, RangeRequest) ([]*State, error) {
	r := &Receipt{CertPEM: longText, CommitEvidence: longText, Proof: make([]ProofStep, 3)}
	r.Endorsements = []string{longText}
	return []*State{{Receipt: r}, {Receipt: &Receipt{IsSignature: true}}}, nil
}

func (longResults) Find(string, []byte, ledger.Seqno, ledger.Seqno, int) ([]ledger.Seqno,
	ledger.Seqno, error) {
	return []ledger.Seqno{1, 2}, 2, nil
}

func (longResults) FindLast(string, []byte, ledger.Seqno) (ledger.Seqno, bool, error) {
	return 2, true, nil
}

func (longResults) VerifySNP(_, _, _ []byte, _ *string) (*SNPResult, error) {
	return &SNPResult{make([]byte, snpReportSize), &UVMEndorsements{DID: longText}}, nil
}

// Wherever the memory ends while a host function makes its result, the script gets the error for
// that: no other error, and no part of the result.
func TestResultsInAFullHeap(t *testing.T) {
	for name, call := range map[string]string{
		"states":         `ccf.historical.getStateRange(1, 1, 2, 60)`,
		"receipts":       `ccf.historical.getStateRange(1, 1, 2, 60).map(receiptOf)`,
		"a past table":   `ccf.historical.getStateRange(1, 1, 2, 60)[0].kv.t.set`,
		"a refused call": `ccf.kv["ccf.gov.t"].get`,
		"the commit":     `ccf.consensus.getLastCommittedTxId()`,
		"seqnos":         `concordat.index.getSeqnos("t", bytes, 1, 2)`,
		"a TCB":          `ccf.tcbHexToPolicy("00a00f11", "d315000000000004")`,
		"a key pair":     `ccf.crypto.generateEddsaKeyPair("curve25519")`,
		"a report":       `snp_attestation.verifySnpAttestation(bytes, bytes, bytes)`,
		"parameters":     `parameters.entries()`,
	} {
		t.Run(name, func(t *testing.T) { callInAFullHeap(t, call) })
	}
}

// keepResults calls a function until the heap is full. Of keys it compares only the length.
const keepResults = `(parameters) => {
	const bytes = new ArrayBuffer(1184), receiptOf = (s) => s.receipt, f = () => CALL;
	const text = (v) => JSON.stringify(v, (k, x) => (k.endsWith("Key") ? x.length : (x?._error_msg ?? x)));
	const whole = text(f()), kept = new Array(4000).fill(null);
	let n = 0;
	return {
		fill() { for (n = 0; ; n++) kept[n] = f(); },
		damaged: () => kept.slice(Math.max(n - 2, 0), n).map(text).filter((t) => t !== whole).join(),
	};
}`

// loadKeepResults returns an interpreter whose baseline has keepResults for a call.
func loadKeepResults(t *testing.T, call string) (it *interpreter, script runtime.Value) {
	results := longResults{}
	host := &Host{Consensus: results, Historical: results, Index: results, SNP: results}
	it = fixture.Must(newInterpreter(false, host.concordatFeatures(), Globals{}))(t)
	t.Cleanup(it.close)
	i := it.iso
	it.call = &callState{host: host, req: &Request{SearchParams: []Param{{"a", "b"}}}}
	fixture.Check(t, i.Run(t.Context(), DefaultLimits.toRuntime(), func() error {
		fixture.Check(t, it.prepareGlobals(it.call))
		f := i.Eval("f.js", strings.Replace(keepResults, "CALL", call, 1))
		script = i.Call(f, runtime.Undefined, newFunctionObject(i, searchFunctions))
		if script.IsException() {
			t.Fatal(it.describeException(i.Exception()))
		}
		return nil
	}))
	fixture.Check(t, it.saveBaseline())
	return it, script
}

func callInAFullHeap(t *testing.T, call string) {
	it, script := loadKeepResults(t, call)
	for freeHeap := uint64(0); freeHeap < 48<<10; freeHeap += 2 << 10 {
		i := it.iso
		l := runtime.Limits{
			HeapBytes: i.HeapBytes() + freeHeap, StackBytes: 1 << 20, Time: time.Minute,
		}
		err := i.Run(t.Context(), l, func() error {
			fill, damaged := i.GetText(script, "fill"), i.GetText(script, "damaged")
			i.Call(fill, runtime.Undefined)
			i.ExtendLimits(time.Minute)
			thrown, _ := i.Text(i.Exception())
			got := cmp.Or(it.call.hostError, thrown)
			if it.call.hostError = ""; !strings.HasSuffix(got, "out of memory") {
				t.Errorf("with room for %d bytes the error is %q", freeHeap, got)
			}
			if got, ok := i.Text(i.Call(damaged, runtime.Undefined)); got != "" || !ok {
				t.Errorf("with room for %d bytes a script sees %.200s", freeHeap, got)
			}
			return nil
		})
		if errors.Is(err, runtime.ErrOutOfHeap) { // then the script sees nothing more
			it, script = loadKeepResults(t, call)
			continue
		}
		fixture.Check(t, err)
		it.reset()
	}
}
