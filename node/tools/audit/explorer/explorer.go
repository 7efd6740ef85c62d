// Package explorer answers what people ask about a ledger: is it genuine, what happened in one
// transaction, who decided what. It verifies the ledger once, and then reads from it whatever a
// page shows. Its answers are values that become JSON.
//
// It knows neither HTTP nor browsers, and compiles for both. It reads only files, starts no
// goroutine that outlives a call, and never changes after Open, so that any goroutine may call it.
//
// It takes no keys, so that private tables never reach a browser.
//
// The files may come from a stranger's server, which could give others after the audit. So every
// entry that is read again is compared with what was audited.
package explorer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"concordat/governance/history"
	"concordat/ledger"
	"concordat/ledger/audit"
)

// Options name a ledger, and what is known of it from elsewhere.
type Options struct {
	// Ledger are folders with ledger files, or such files: a file stands for its folder.
	Ledger []string
	// ServiceCert is the PEM certificate of the service, through a channel that the user trusts.
	// Without it the ledger is only compared with itself.
	ServiceCert []byte
	// NodeSignatures accepts a last signature by a node alone, see audit.Options.
	NodeSignatures bool
	// Progress, if given, is called now and then while the ledger is verified.
	Progress func(done, total int64)
}

// Explorer is a ledger that was verified.
type Explorer struct {
	report           *audit.Report
	trustedCert      []byte // the certificate given, or nil
	blocks           blockList
	times            []signatureTime // of all signatures; the report tells which are proven
	days             dayIndex
	events           []govEvent
	memberNames      map[string]string // of the members in events, by id
	summary          history.Summary
	historyEndReason string // why the history of governance ends early, or ""
}

// govEvent is what one transaction did in governance.
type govEvent struct {
	seqno ledger.Seqno
	*history.Event
}

// ErrChanged: the files are not those that were verified.
var ErrChanged = errors.New("the ledger's files changed after they were verified: open them again")

// Open verifies a ledger. An error is about the environment. What is wrong with the ledger is in
// the overview.
func Open(ctx context.Context, o Options) (*Explorer, error) {
	dirs, err := ledgerDirs(o.Ledger)
	if err != nil {
		return nil, err
	}
	s := newAuditIndexer()
	report, err := audit.Verify(dirs, audit.Options{
		ServiceCert: o.ServiceCert, NodeSignatures: o.NodeSignatures, Partial: true,
		Seen: func(seen audit.Seen) { s.addEntry(ctx, &seen) },
		Progress: func(p audit.Progress) {
			if o.Progress != nil {
				o.Progress(p.Read, p.Total)
			}
		},
	})
	if err != nil {
		return nil, err
	}
	x := s.finishExplorer(report)
	if len(o.ServiceCert) > 0 { // an empty one is none, as for the audit
		x.trustedCert = o.ServiceCert
	}
	return x, ctx.Err()
}

// Chunks returns the files of a ledger that an audit reads, whatever it finds in them.
func Chunks(paths []string) (files []string, err error) {
	dirs, err := ledgerDirs(paths)
	if err != nil {
		return nil, err
	}
	r, err := audit.Verify(dirs, audit.Options{Partial: true})
	if err != nil {
		return nil, err
	}
	for _, f := range r.Files {
		files = append(files, f.Path)
	}
	return files, nil
}

// ledgerDirs returns the folders of ledger files.
func ledgerDirs(paths []string) (dirs []string, err error) {
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return nil, fmt.Errorf("opening a ledger: %w", err)
		}
		if !info.IsDir() {
			path = filepath.Dir(path)
		}
		if !slices.Contains(dirs, path) {
			dirs = append(dirs, path)
		}
	}
	if len(dirs) == 0 {
		return nil, audit.ErrNoLedger
	}
	return dirs, nil
}

// consistent is the verdict on what agrees with the certificate that the ledger itself names.
// Anybody can write such a ledger.
const consistent = "consistent"

// verdictName returns a verdict as answers have it. Nothing is proven without the service's
// certificate.
func (x *Explorer) verdictName(v audit.Verdict) string {
	if v == audit.Proven && x.trustedCert == nil {
		return consistent
	}
	return v.String()
}

// eventAt returns what a transaction did in governance, nil for nothing.
func (x *Explorer) eventAt(seqno ledger.Seqno) *history.Event {
	i, found := slices.BinarySearchFunc(x.events, seqno, func(ev govEvent, s ledger.Seqno) int {
		return cmp.Compare(ev.seqno, s)
	})
	if !found {
		return nil
	}
	return x.events[i].Event
}
