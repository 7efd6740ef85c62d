// Package discloser serves the rows that members have disclosed to a reader, in provable pages
// (docs/spec/disclosure.md). It keeps nothing between two requests.
//
// Goroutines: only those of the requests.
package discloser

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/disclosure"
	"concordat/ledger/refusal"
	"concordat/node/host/outputs"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/timeline"
)

const (
	// A page ends when it has about pageBytes, or at the first signature after scanDuration.
	pageBytes    = 1 << 20
	scanDuration = time.Second
	// pageTimeout bounds the wait for a slot and the reads of one page.
	pageTimeout = time.Minute
	// maxScans bounds the pages that are read at once. A second slot serves other readers while
	// one waits for an archive.
	maxScans = 2
)

// Config has what the endpoints need.
type Config struct {
	Ledger   Ledger
	Timeline *timeline.Timeline
	// AnyCert admits the holder of any valid certificate.
	AnyCert frontend.Policy
	// Program names this node's code in proofs.
	Program answer.App
	// IsOpen reports whether the service is open to users, and IsDiskFull whether their writes are
	// refused. A reader counts as a user: the reserve of the disks is for members.
	IsOpen, IsDiskFull func() bool
	Random             io.Reader
	Now                func() time.Time
	Log                *slog.Logger
}

type handlers struct {
	Config
	slots    chan struct{}
	warnings outputs.LineLimiter
}

// Endpoints returns the endpoints for the actor gov, whose paths no application can answer.
func Endpoints(c Config) []frontend.Endpoint {
	h := &handlers{Config: c, slots: make(chan struct{}, maxScans)}
	return []frontend.Endpoint{
		{
			Verb: http.MethodGet, Path: "/disclosures", Mode: frontend.ReadOnly, Hidden: true,
			Handler: listGrants,
		},
		{
			Verb: http.MethodPost, Path: "/disclosures/{name}/pages", Hidden: true,
			Auth: []frontend.Policy{c.AnyCert}, Handler: h.servePage, Slow: pageTimeout,
			After:     frontend.AfterCommit, // no row leaves before its read is on the ledger
			ProvenApp: func(*frontend.Context) answer.App { return c.Program },
		},
	}
}

// listGrants is open to anybody, because the rows are public.
func listGrants(c *frontend.Context) error {
	type listedGrant struct {
		Name     string `json:"name"`
		ReaderID string `json:"reader_id"`
		tables.Disclosure
	}
	list := []listedGrant{}
	tables.Disclosures.EachReadable(c.Tx(), func(name string, grant tables.Disclosure) {
		list = append(list, listedGrant{name, grant.ReaderID(), grant})
	})
	return c.JSON(map[string]any{"value": list})
}

func (h *handlers) servePage(c *frontend.Context) error {
	if !h.IsOpen() {
		return frontend.Errorf(http.StatusNotFound, frontend.CodeFrontendNotOpen,
			"The service is not open. Ask again when members have opened it.")
	}
	var request disclosure.Request
	if err := c.Decode(&request); err != nil {
		return err
	}
	name := c.Param("name")
	grant, err := h.authorize(c, name, request.Table)
	if err != nil {
		return err
	}
	c.Session.Recognise()
	if h.IsDiskFull() {
		return refusal.ErrDiskFull
	}
	if isPending(c.Ledger(), max(request.Start.Seqno, request.Previous)) {
		return frontend.Unavailable(frontend.CodeTransactionPendingOrUnknown,
			"The start of the page is not known to be committed yet. Ask again.")
	}
	scope := disclosure.Scope{
		Grant: name, Table: request.Table, From: grant.From.UTC(), To: grant.To.UTC(),
	}
	page, kept := c.Kept.(*disclosure.Page) // by a run that ended in a conflict
	if !kept || page.Scope != scope {
		h.Timeline.Load(c.Tx())
		if page, err = h.readPage(c.Ctx, scope, &request); err != nil {
			return h.explainScanError(err)
		}
		c.Kept = page
	}
	return recordAndRespond(c, grant, page)
}

// isPending reports whether the node has a transaction, but has not learnt of its commit. A new
// primary may know of less than the one that served the page before.
func isPending(l frontend.Ledger, seqno ledger.Seqno) bool {
	return l.Committed().Seqno < seqno && seqno <= l.Last().Seqno
}

// authorize returns the grant if it lets the caller read the table. It reads the grant in the
// request's transaction, so no page commits after a vote that ends it.
func (h *handlers) authorize(c *frontend.Context, name, table string) (*tables.Disclosure, error) {
	grant, found, err := tables.Disclosures.Get(c.Tx(), name)
	switch {
	case err != nil:
		return nil, err
	case !found:
		return nil, forbidden("There is no grant %.64q: members have ended it, or have not voted for it.", name)
	case grant.Validate() != nil:
		return nil, forbidden("The grant is not valid, since %v: members must vote for another.", grant.Validate())
	case grant.ReaderID() != c.Session.PeerID():
		return nil, forbidden("The grant is for the certificate %s: use that one.", grant.ReaderID())
	case !slices.Contains(grant.Tables, table):
		return nil, forbidden("The grant does not name the table %.100q: ask for one of %q.", table, grant.Tables)
	}
	return &grant, checkExpiry(&grant, h.Now())
}

func checkExpiry(grant *tables.Disclosure, now time.Time) error {
	if err := grant.CheckExpiry(now); err != nil {
		return forbidden("Nothing is disclosed, since %v.", err)
	}
	return nil
}

func forbidden(format string, args ...any) error {
	return frontend.Errorf(http.StatusForbidden, frontend.CodeAuthorizationFailed, format, args...)
}

func (h *handlers) readPage(ctx context.Context, scope disclosure.Scope,
	request *disclosure.Request) (*disclosure.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	select {
	case h.slots <- struct{}{}:
		defer func() { <-h.slots }()
	case <-ctx.Done():
		return nil, frontend.Unavailable(frontend.CodeInternalError,
			"This node is busy with other disclosures. Ask again later.")
	}
	scanning, stop := context.WithTimeout(ctx, scanDuration)
	defer stop()
	s := scanner{
		ledger: h.Ledger, timeline: h.Timeline, random: h.Random, maxBytes: pageBytes,
		isLate: func() bool { return scanning.Err() != nil },
	}
	return s.readPage(ctx, scope, request)
}

func (h *handlers) explainScanError(err error) error {
	if unreadable, ok := errors.AsType[*unreadableError](err); ok {
		if n, ok := h.warnings.Allow(); ok {
			h.Log.Warn("a disclosure needs a part of the ledger that cannot be read", "error", err,
				"not_logged", n)
		}
		return frontend.Unavailable(frontend.CodeHistoryUnavailable,
			"This node cannot read transaction %d. Have an operator restore its ledger file or the archive.", unreadable.seqno)
	}
	if errors.Is(err, errNotInLedger) {
		return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidInput,
			"The page cannot begin there, since %v. If the service was recovered from an older copy, begin anew at seqno 1.", err)
	}
	return err
}

// recordAndRespond puts the read on the ledger. The service's time decides about the expiry, since
// the host can set its clock back. It is asked for after the scan, which would hold it up.
func recordAndRespond(c *frontend.Context, grant *tables.Disclosure, page *disclosure.Page) error {
	var err error
	if page.ReadAt, err = c.Now(); err != nil {
		return err
	}
	if err := checkExpiry(grant, page.ReadAt); err != nil {
		return err
	}
	read := tables.DisclosureRead{Reader: c.Session.PeerID(), Table: page.Table}
	if err := tables.DisclosureReads.Put(c.Tx(), page.Grant, read); err != nil {
		return err
	}
	body, claims, err := page.Encode()
	if err != nil {
		return err
	}
	c.SetClaims(claims)
	return c.Raw(http.StatusOK, disclosure.ContentType, body)
}
