package explorer

import (
	"fmt"
	"slices"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/escape"
)

// Overview returns the verdict on the whole ledger.
func (x *Explorer) Overview() *Overview {
	r := x.report
	o := &Overview{
		Causes: []Cause{}, Verdicts: []Stretch{}, More: r.Dropped, NotProven: x.listUnproven(),
		Service: r.Service.KeyID,
		Status:  r.Service.Status, Entries: r.Entries, Signatures: r.Signatures,
		First: formatTxID(r.First), Last: formatTxID(r.Last), LastSigned: formatTxID(r.LastSigned),
		Governance: x.summary, Platforms: append([]string{}, r.Platforms...),
		Unprotected: describeUnprotected(r.Platforms),
		FirstTime:   x.signedAt(r.First.Seqno), LastTime: x.signedAt(r.LastSigned.Seqno),
	}
	switch {
	case r.Altered():
		o.Verdict, o.Sentence = "altered", "This ledger was altered, or is incomplete."
	case !r.OK():
		o.Verdict, o.Sentence = "unproven",
			"Nothing wrong was found, but nothing proves that this ledger is the service's."
	case x.summary.Discrepancies > 0:
		o.Verdict, o.Sentence = "contradictory",
			"The history of governance in this ledger contradicts itself."
	case x.trustedCert == nil:
		o.Verdict, o.Sentence = consistent,
			"This ledger agrees with itself. Whose it is was not checked."
	default:
		o.Verdict, o.Sentence = "valid",
			"The service signed this ledger, from "+o.First+" to "+formatTxID(r.LastSigned)+"."
	}
	for _, s := range r.Stretches() {
		o.Verdicts = append(o.Verdicts, Stretch{s.First, s.Last, x.verdictName(s.Verdict)})
	}
	for _, f := range r.Findings {
		if f.Follows == nil {
			o.Causes = append(o.Causes, Cause{Finding: convertFinding(&f)})
			continue
		}
		cause := &o.Causes[len(o.Causes)-1]
		cause.Consequences = append(cause.Consequences, convertFinding(&f))
	}
	if !r.Altered() { // else they follow from what was altered
		x.addDiscrepancies(o)
	}
	return o
}

// describeUnprotected returns why the service's signature may be no more than an operator's, "" if
// the ledger names hardware for all its nodes, and none is known to measure only firmware.
func describeUnprotected(platforms []string) string {
	switch {
	case slices.Contains(platforms, audit.Virtual):
		return "A virtual node had the service's key: " + audit.VirtualWarning + "."
	case slices.Contains(platforms, audit.FirmwareOnly):
		return "A firmware-only node had the service's key: " + audit.FirmwareOnlyWarning + "."
	case len(platforms) == 0 || slices.Contains(platforms, audit.UnknownPlatform):
		return "These files do not tell on which platform all nodes ran. It may be virtual: " +
			audit.VirtualWarning + "."
	}
	return ""
}

// addDiscrepancies adds what is wrong in the history of governance.
func (x *Explorer) addDiscrepancies(o *Overview) {
	for _, ev := range x.events {
		for _, text := range ev.Discrepancies {
			if len(o.Causes) >= audit.DefaultMaxFindings {
				o.More++
				continue
			}
			o.Causes = append(o.Causes, Cause{Finding: Finding{
				Severity: "discrepancy", Kind: Governance, ID: ev.ID, Text: text,
			}})
		}
	}
}

func convertFinding(f *audit.Finding) Finding {
	return Finding{
		Severity: f.Severity.String(), Kind: f.Kind.String(), File: escape.Line(f.File),
		Offset: f.Offset, ID: formatTxID(f.TxID), Text: escape.Line(f.Text),
	}
}

func formatTxID(t ledger.TxID) string {
	if t.IsZero() {
		return ""
	}
	return t.String()
}

// listUnproven says what the verdict does not prove.
func (x *Explorer) listUnproven() []string {
	r := x.report
	var list []string
	add := func(format string, args ...any) { list = append(list, fmt.Sprintf(format, args...)) }
	if x.trustedCert == nil {
		add("Whose ledger this is: anybody can write one that agrees with itself. Compare it with the service's certificate.")
	}
	add("That nothing was cut off at the end: only a receipt from elsewhere shows that.")
	add("That a signed transaction was committed: only its receipt, or that of a later one, shows that.")
	add("When anything happened: times are read from the clocks of the nodes' hosts.")
	if describeUnprotected(r.Platforms) == "" {
		add("That the nodes ran on the hardware that the ledger names: `concordat ledger show --node-evidence` verifies their evidence.")
	}
	if u := r.Unsigned; u != nil {
		add("%s to %s: no signature covers them yet.", u.First, u.Last)
	}
	if e := r.EndsEarly; e != nil {
		add("What is in %s: it was left out for its name, and seems to continue the ledger from %d.",
			escape.Line(e.File), e.First)
	}
	if x.historyEndReason != "" {
		add("All of governance: %s.", escape.Line(x.historyEndReason))
	}
	return list
}
