// Package ledgercheck makes every check of a ledger that this machine can make: of its digests and
// signatures, of its end against what a follower and backups have seen, of governance, and of the
// nodes' evidence. Package auditreport judges the results.
package ledgercheck

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/governance/history/replay"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/node/attest"
	"concordat/node/client/attested"
	"concordat/node/cluster"
	"concordat/node/tools/audit/auditreport"
	"concordat/node/tools/enclave/nodeevidence"
)

// ErrChanged means that the ledger changed between the audit and the reading.
var ErrChanged = errors.New("the ledger's files changed while they were read: copy them, and read the copy")

// Request names a ledger, and what the auditor knows and demands.
type Request struct {
	Dirs    []string
	Options audit.Options
	Marks   []Mark
	// Evidence is the policy for the nodes' evidence. Without its clock each node is judged as of
	// the time when it joined.
	Evidence attested.Policy
	// HasPolicy: the auditor has said which platforms count. Otherwise only false evidence and
	// discrepancies fail the audit. What is weak, or cannot be checked, is a reservation.
	HasPolicy bool
	// AllowUnproven accepts decisions that cannot be run again.
	AllowUnproven bool
}

// Run checks a ledger. Under no certificate, and in a ledger that does not verify, it checks no
// more than digests and signatures: such a ledger can say anything, and its scripts must not run.
func Run(ctx context.Context, q *Request) (*auditreport.Input, error) {
	o, seen := q.Options, newSightings(q.Marks)
	if len(seen) > 0 {
		o.Seen = seen.observe
	}
	r, err := Audit(q.Dirs, o)
	if err != nil {
		return nil, err
	}
	in := &auditreport.Input{
		Options: q.Options, Audit: r, AllowUnproven: q.AllowUnproven || !q.HasPolicy,
	}
	if r.EndsEarly != nil {
		in.Lacks = append(in.Lacks, DescribeEarlyEnd(r.EndsEarly))
	}
	if !r.OK() || o.ServiceCert == nil {
		return in, nil
	}
	for _, m := range selectMarks(q.Marks, r, o.ServiceCert) {
		if text := seen.compare(m, r); text != "" {
			in.Lacks = append(in.Lacks, text)
		} else {
			in.Reaches = append(in.Reaches, fmt.Sprintf("%s, as %s does", m.ID, m.Source))
		}
	}
	if !in.IsLedgerValid() || r.First.Seqno > 1 {
		return in, nil
	}
	return in, q.readHistory(ctx, in)
}

// readHistory replays governance, and verifies the evidence of all nodes.
func (q *Request) readHistory(ctx context.Context, in *auditreport.Input) error {
	replayer := NewReplayer()
	defer replayer.Close()
	in.History = auditreport.NewHistory(replayer)
	nodes := nodeevidence.LedgerNodes{}
	if err := WalkSigned(q.Dirs, q.Options, in.Audit, func(e *ledger.Entry) error {
		return errors.Join(in.History.AddEntry(ctx, e), nodes.AddEntry(e))
	}); err != nil {
		return err
	}
	verdicts, err := nodes.Verify(q.Evidence)
	if err != nil {
		return err
	}
	genuine := verdicts
	if !q.HasPolicy && slices.ContainsFunc(verdicts, nodeevidence.Verdict.IsRefused) {
		anyPlatform := q.Evidence
		anyPlatform.Allow = nodeevidence.AllExceptions()
		if genuine, err = nodes.Verify(anyPlatform); err != nil {
			return err
		}
	}
	for i, v := range verdicts {
		in.Nodes = append(in.Nodes, q.judgeNode(v, genuine[i]))
	}
	return nil
}

// judgeNode takes the verdicts on one node under the policy, and under the one that decides.
func (q *Request) judgeNode(strict, v nodeevidence.Verdict) auditreport.Node {
	n := auditreport.Node{ID: v.ID, Since: v.Since.String(), Status: string(v.Status)}
	switch c := v.Claims; {
	case c != nil:
		n.Platform, n.Measurement, n.HostData = string(c.Format), c.Measurement, c.HostData
		if n.Weaknesses = nodeevidence.Weaknesses(c); strict.IsRefused() && n.Weaknesses == nil {
			n.Weaknesses = []string{strict.Err.Error()}
		}
	case !q.HasPolicy && v.HasNone:
		n.Weaknesses = []string{"a node has no evidence"}
	case !q.HasPolicy && errors.Is(v.Err, attest.ErrFormat):
		n.Weaknesses = []string{"this program cannot check a node's evidence: " + v.Err.Error()}
	default:
		n.Fault = v.Err.Error()
	}
	return n
}

// NewReplayer returns what runs constitutions and ballots again. The caller closes it.
func NewReplayer() *replay.Replayer {
	r := replay.New()
	r.VerifySNP(cluster.ScriptVerifier(cluster.Verifiers(attest.FormatSNP, time.Now)))
	return r
}

// Audit is audit.Verify, with advice for a folder that has no ledger.
func Audit(dirs []string, o audit.Options) (*audit.Report, error) {
	r, err := audit.Verify(dirs, o)
	if errors.Is(err, audit.ErrNoLedger) {
		return nil, fmt.Errorf("%w in %s: name the folder with the files ledger_…", err,
			strings.Join(dirs, ", "))
	}
	return r, err
}

// WalkSigned visits the entries that a good audit found signed; anybody can append others. It
// audits the bytes that it visits again, since the files may have been exchanged meanwhile.
func WalkSigned(dirs []string, o audit.Options, r *audit.Report,
	visit func(*ledger.Entry) error) (visitErr error) {
	var visited ledger.Seqno
	again, err := Audit(dirs, audit.Options{
		ServiceCert: o.ServiceCert, NodeSignatures: o.NodeSignatures,
		CommittedOnly: o.CommittedOnly, Progress: o.Progress,
		Floor: &audit.Floor{LastSigned: r.LastSigned, Root: r.SignedRoot},
		Seen: func(s audit.Seen) {
			switch {
			case visitErr != nil || s.Seqno > r.LastSigned.Seqno:
			case s.Entry == nil || s.Seqno != visited+1:
				visitErr = ErrChanged
			default:
				visited, visitErr = s.Seqno, visit(s.Entry)
			}
		},
	})
	if err == nil && !again.OK() {
		return ErrChanged
	}
	return errors.Join(err, visitErr)
}

// DescribeEarlyEnd says what to do about a file that an audit has left out.
func DescribeEarlyEnd(e *audit.Omitted) string {
	return fmt.Sprintf("%s was left out because of its name, and seems to continue from %d: rename it to %s, and verify again", e.File, e.First, e.Proper)
}
