// Package auditreport turns the results of an audit into a report to file: a page for people, and
// JSON with the same content. The next audit reads its floor from either.
package auditreport

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/governance/history"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/escape"
	"concordat/ledger/keys"
	"concordat/ledger/txtime"
)

const format = "concordat-audit/1"

// LedgerCheck names the check on which the others depend.
const LedgerCheck = "ledger"

// Results of a check.
const (
	passed = "passed"
	failed = "failed"
	notRun = "not run"
)

// Report is the JSON form, which docs/spec/audit.md describes.
type Report struct {
	Format       string           `json:"format"`
	Passed       bool             `json:"passed"`
	Verdict      string           `json:"verdict"`
	CreatedAt    time.Time        `json:"created_at"`
	Program      Program          `json:"program"`
	Certificates []Certificate    `json:"certificates"`
	Checks       []Check          `json:"checks"`
	Reservations []string         `json:"reservations"`
	Floor        *SignedRoot      `json:"floor,omitempty"`
	Service      string           `json:"service_fingerprint,omitempty"`
	Period       *Period          `json:"period,omitempty"`
	LastRoot     *SignedRoot      `json:"last_root,omitempty"`
	CommittedTo  string           `json:"commit_proven_to,omitempty"`
	PostQuantum  ledger.Seqno     `json:"post_quantum_from,omitempty"`
	Governance   *history.Summary `json:"governance,omitempty"`
	Members      []*Member        `json:"members,omitempty"`
	Code         []*Code          `json:"code,omitempty"`
	Grants       []*Grant         `json:"grants,omitempty"`
	Steps        []txtime.Step    `json:"time_steps,omitempty"`
	Nodes        []Node           `json:"nodes,omitempty"`
	NotProven    []string         `json:"not_proven"`
}

// Program is the build of concordat that made a report.
type Program struct {
	Version string `json:"version"`
	Commit  string `json:"commit,omitempty"`
}

// Certificate is one that the auditor trusted.
type Certificate struct {
	Subject string `json:"subject"`
	SHA256  string `json:"sha256"` // of its DER form
	PEM     string `json:"pem"`
}

// Check is the result of one of the three checks.
type Check struct {
	Name     string   `json:"name"`
	Result   string   `json:"result"`
	Summary  string   `json:"summary"`
	Findings []string `json:"findings,omitempty"`
}

// SignedRoot is a signature transaction and the Merkle root in it.
type SignedRoot struct {
	ID   string `json:"transaction_id"`
	Root string `json:"root"`
}

// Node is the verdict on a node's evidence. It has either a Fault or what the evidence proves.
type Node struct {
	ID          string   `json:"node_id"`
	Since       string   `json:"transaction_id"`
	Status      string   `json:"status"`
	Fault       string   `json:"fault,omitempty"`
	Platform    string   `json:"platform,omitempty"`
	Measurement string   `json:"measurement,omitempty"`
	HostData    string   `json:"host_data,omitempty"`
	Weaknesses  []string `json:"weaknesses,omitempty"`
}

// Input has the settings and the results of an audit.
type Input struct {
	Program       Program
	Now           time.Time
	Options       audit.Options
	AllowUnproven bool     // decisions need not run again
	Exceptions    []string // flags that changed the rules for evidence

	Audit *audit.Report
	// Lacks says how the ledger falls short of what is known to exist, and Reaches which known
	// transactions it has.
	Lacks, Reaches []string
	// History and Nodes are of the signed entries. They are nil unless the ledger is valid, and
	// begins with its first entry.
	History *History
	Nodes   []Node
}

// IsLedgerValid reports whether the first check has passed.
func (in *Input) IsLedgerValid() bool { return in.Audit.OK() && len(in.Lacks) == 0 }

// New returns the report. Of a ledger that does not verify it states only the findings.
func New(in *Input) (*Report, error) {
	certs, err := keys.ParseCertsPEM(in.Options.ServiceCert)
	if err != nil {
		return nil, err
	}
	r := &Report{
		Format: format, Verdict: failed, CreatedAt: in.Now.UTC().Truncate(time.Second),
		Program: in.Program, Checks: []Check{checkLedger(in)}, Reservations: []string{},
	}
	for _, c := range certs {
		r.Certificates = append(r.Certificates,
			Certificate{c.Subject.String(), hexDigest(c.Raw), string(keys.CertPEM(c.Raw))})
	}
	if f := in.Options.Floor; f != nil {
		r.Floor = &SignedRoot{f.LastSigned.String(), f.Root.Hex()}
	}
	if in.History != nil {
		r.addVerifiedLedger(in)
		return r, nil
	}
	for _, name := range []string{"governance", "nodes"} {
		r.Checks = append(r.Checks, Check{
			Name: name, Result: notRun, Summary: "This check needs a whole ledger that verifies.",
		})
	}
	r.NotProven = []string{
		"Anything that these files say about the period, the members or the code. Get another copy of the ledger, and audit that.",
	}
	return r, nil
}

// HasFailure reports whether a check has run, and failed.
func (r *Report) HasFailure() bool {
	return slices.ContainsFunc(r.Checks, func(c Check) bool { return c.Result == failed })
}

func hexDigest(b []byte) string { return ledger.Digest(sha256.Sum256(b)).Hex() }

func (r *Report) addVerifiedLedger(in *Input) {
	a, h := in.Audit, in.History
	r.Service, r.Period = a.Service.KeyID, &h.period
	r.LastRoot = &SignedRoot{a.LastSigned.String(), a.SignedRoot.Hex()}
	if !a.Committed.IsZero() {
		r.CommittedTo = a.Committed.String()
	}
	r.Governance, r.Members, r.Code, r.Nodes = new(h.reader.Summary()), h.members, h.code, in.Nodes
	r.Grants, r.Steps, r.PostQuantum = h.grants, h.steps, a.PostQuantumFrom
	r.Checks = append(r.Checks, checkGovernance(r.Governance, h.findings, in.AllowUnproven),
		checkNodes(in.Nodes))
	r.addReservations(in)
	r.NotProven = listUnproven(in)
	r.Passed = !slices.ContainsFunc(r.Checks, func(c Check) bool { return c.Result != passed })
	switch {
	case r.Passed && len(r.Reservations) > 0:
		r.Verdict = "passed with reservations"
	case r.Passed:
		r.Verdict = passed
	}
}

func checkLedger(in *Input) Check {
	a, c := in.Audit, Check{Name: LedgerCheck, Result: failed}
	switch {
	case a.Altered() || len(in.Lacks) > 0:
		c.Summary = "The ledger was altered, is incomplete, or is not the one that was expected."
	case !a.OK():
		c.Summary = "Nothing wrong was found, but not all that was asked for is proven."
	default:
		c.Result, c.Summary = passed, fmt.Sprintf("%s and %s verify. The service had %s.",
			escape.Plural(a.LastSigned.Seqno, "entry", "entries"),
			escape.Plural(a.Signatures, "signature", "signatures"),
			escape.Plural(max(a.Services-1, 0), "recovery", "recoveries"))
	}
	for _, f := range a.Findings {
		c.Findings = append(c.Findings, f.String())
	}
	c.Findings = append(c.Findings, in.Lacks...)
	if a.Dropped > 0 {
		c.Summary += fmt.Sprintf(" Findings that are not listed: %d.", a.Dropped)
	}
	return c
}

func checkGovernance(s *history.Summary, findings []string, allowUnproven bool) Check {
	c := Check{Name: "governance", Result: passed, Findings: findings}
	c.Summary = fmt.Sprintf("Members signed %s, with %s. Their replay found %s.",
		escape.Plural(s.Requests+s.Older, "request", "requests"),
		escape.Plural(s.Proposals, "proposal", "proposals"),
		escape.Plural(s.Discrepancies, "discrepancy", "discrepancies"))
	if s.Discrepancies > 0 || s.Unproven > 0 && !allowUnproven {
		c.Result = failed
	}
	return c
}

func checkNodes(nodes []Node) Check {
	c := Check{Name: "nodes", Result: passed}
	for _, n := range nodes {
		if n.Fault != "" {
			c.Findings = append(c.Findings, fmt.Sprintf("node %s: %s", n.ID, n.Fault))
		}
	}
	c.Summary = fmt.Sprintf("The evidence of %d of %s is accepted.", len(nodes)-len(c.Findings),
		escape.Plural(len(nodes), "node", "nodes"))
	if len(c.Findings) > 0 || len(nodes) == 0 {
		c.Result = failed
	}
	return c
}

// addReservations lists what makes checks that passed worth less.
func (r *Report) addReservations(in *Input) {
	add := func(format string, args ...any) {
		if text := fmt.Sprintf(format, args...); !slices.Contains(r.Reservations, text) {
			r.Reservations = append(r.Reservations, text)
		}
	}
	for _, n := range in.Nodes {
		for _, weakness := range n.Weaknesses {
			add("Confidentiality is not proven: %s.", weakness)
		}
	}
	if len(in.Exceptions) > 0 {
		add("The auditor changed the rules for evidence: %s.", strings.Join(in.Exceptions, " "))
	}
	if in.Audit.SignedBy != audit.ByService {
		add("Only a node signed last. Anybody with that node's key could have written the ledger.")
	}
	if n := r.Governance.Unproven; n > 0 {
		add("%s could not be run again. A report needs --allow-unproven for that.",
			escape.Plural(n, "decision", "decisions"))
	}
	for _, step := range r.Steps {
		add("Entries may be in the wrong period: %s.", step)
	}
}

// listUnproven says what the audit of a ledger that verifies leaves open.
func listUnproven(in *Input) (list []string) {
	a := in.Audit
	add := func(format string, args ...any) { list = append(list, fmt.Sprintf(format, args...)) }
	if a.Committed.IsZero() {
		add("That the entries were committed. A service signs an entry before it commits it, and no receipt of a transaction was given.")
	} else {
		add("That the entries after %s were committed. They are only signed.", a.Committed)
	}
	add("That the ledger ends at %s. An older copy verifies too.", a.LastSigned)
	if in.Options.CommittedOnly {
		add("What is in files that are not marked as committed. The auditor left them out.")
	}
	if u := a.Unsigned; u != nil {
		add("Entries %s to %s. No signature covers them, so this report leaves them out.",
			u.First, u.Last)
	}
	if a.Opened < a.Entries {
		add("What private tables hold. %d of %d entries were checked with their key.",
			a.Opened, a.Entries)
	}
	add("That the code is correct, or built from the source that you know. Compare its digests with your own builds.")
	add("That no other scripts ran. A node's program may let users install some without a vote.")
	add("Times and names. Times come from the clocks of a majority of the hosts, or before 0.6.0 from the primary's, and members chose their own names.")
	add("That this report is unchanged. It is not signed: run the audit again to confirm it.")
	return list
}
