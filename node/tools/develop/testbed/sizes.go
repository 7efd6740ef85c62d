package testbed

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"concordat/js-apps/bundle"
	"concordat/ledger"
	"concordat/ledger/padding"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/idempotency"
	"concordat/node/serve/http/server"
)

// This file finds the sizes that a confidential application needs for the requests of its tests
// (docs/spec/confidential.md, Measured sizes).

// SizeMeter collects the sizes of one application's runs, from any number of services. One
// goroutine uses it.
type SizeMeter struct {
	app  *bundle.Bundle
	runs map[sizedRun]bool
}

// sizedRun has the bytes of one request or job, without padding.
type sizedRun struct {
	route string // "" for an entry that the node writes by itself
	// entry leaves out the rows of idempotency keys. It is 0 for none, and so is response.
	entry, response int
	// compact is the length of the response in the compact form of such a row.
	compact int
	// storesResponse is true if the entry has such a row whenever the caller sends a key.
	storesResponse bool
	// isSealed and hasHugeBody say whether that row has a seal, and a stand-in for the response.
	isSealed, hasHugeBody bool
}

// NewSizeMeter returns a meter for Config.Sizes. It ignores other versions that a test deploys.
func NewSizeMeter(app *bundle.Bundle) *SizeMeter {
	return &SizeMeter{app: app, runs: map[sizedRun]bool{}}
}

// Bounds of the setting.
const minSize, maxEntry = 256, 64 << 10

// Smallest returns the least sizes, not below floor, that give each route one size and hide all
// that the default hides. It also returns the routes to which no setting can give one size. The
// sizes are zero if nothing was measured. They have compact stored responses if floor has those.
func (m *SizeMeter) Smallest(floor padding.Sizes) (sizes padding.Sizes, uneven []string) {
	if len(m.runs) == 0 {
		return sizes, nil
	}
	routes := map[string]bool{}
	sizes.Response = m.fit(floor.Response, padding.Default.Response, padding.MaxResponse, routes,
		func(r sizedRun) (int, int) { return r.response, r.response }, padding.RoundUp)
	if floor.Stored > 0 {
		sizes.Stored = m.fit(floor.Stored, padding.Default.Response, padding.MaxResponse, routes,
			func(r sizedRun) (int, int) { return r.compact, r.compact }, padding.RoundUp)
	}
	entry := func(r sizedRun) (int, int) { return r.entry, r.entryBytes(sizes) }
	sizes.Entry = m.fit(floor.Entry, padding.Default.Entry, maxEntry, routes, entry,
		func(n, least int) int { return padding.Sizes{Entry: least}.Class(n) })
	return sizes, slices.Sorted(maps.Keys(routes))
}

// SmallestCompact returns the least sizes with compact stored responses.
func (m *SizeMeter) SmallestCompact() (sizes padding.Sizes, uneven []string) {
	return m.Smallest(padding.Sizes{Stored: minSize})
}

// fit returns the least power of two from floor on that holds all runs up to usual, and at which
// each route has one padded size. It adds a route to uneven if most is too small for that.
// measure returns bounds of a run's real size.
func (m *SizeMeter) fit(floor, usual, most int, uneven map[string]bool,
	measure func(sizedRun) (low, high int), pad func(n, size int) int) int {
	size, byRoute := max(floor, minSize), map[string][][2]int{}
	for run := range m.runs {
		low, n := measure(run)
		for n <= usual && n > size {
			size *= 2
		}
		if n > 0 && run.route != "" {
			byRoute[run.route] = append(byRoute[run.route], [2]int{low, n})
		}
	}
	// In a larger power of two, a route that has one size keeps it.
	for route, bounds := range byRoute {
		var list []int
		for _, b := range bounds {
			if b != bounds[0] { // runs that are all alike have one size, whichever it is
				list = append(list, b[0], b[1], bounds[0][0], bounds[0][1])
			}
		}
		if list == nil {
			continue
		}
		least, greatest := slices.Min(list), slices.Max(list)
		if pad(least, most) != pad(greatest, most) {
			uneven[route] = true
			continue
		}
		for pad(least, size) != pad(greatest, size) {
			size *= 2
		}
	}
	return size
}

// A key adds more to an entry than its response.
const (
	// keyRowsBytes is for the digests in its row, and for the horizon of a key that expires.
	keyRowsBytes = 432
	// sealBytes is room for sealing the response for a few erasable subjects.
	sealBytes = 128
)

// entryBytes counts a stored response also if the test sent no key, since the libraries send one.
func (r sizedRun) entryBytes(sizes padding.Sizes) int {
	if !r.storesResponse {
		return r.entry
	}
	block, stored := sizes.Response, r.response
	if sizes.Stored > 0 {
		block, stored = sizes.Stored, r.compact
	}
	size := r.entry + keyRowsBytes + block
	if r.isSealed {
		size += sealBytes
	}
	if !r.hasHugeBody {
		size += padding.RoundUp(stored, block) - block
	}
	return size
}

// sizeProbe is one service's side of a SizeMeter. It stands between the frontend and the routes of
// the application, to learn the endpoint of each run. Its methods do nothing if it is nil.
type sizeProbe struct {
	frontend.Dynamic
	meter *SizeMeter
	// contexts have asked for the routes since the last run ended. One of them is the run's own.
	contexts []*frontend.Context
	run      sizedRun
}

// probe returns nil unless the meter is for this application. The meter may be nil.
func (m *SizeMeter) probe(app *bundle.Bundle, routes frontend.Dynamic) *sizeProbe {
	if m == nil || app == nil || !bytes.Equal(app.Metadata, m.app.Metadata) ||
		!maps.Equal(app.Sources(), m.app.Sources()) {
		return nil
	}
	return &sizeProbe{Dynamic: routes, meter: m}
}

// Routes implements frontend.Dynamic.
func (p *sizeProbe) Routes(c *frontend.Context) (*frontend.Routes, error) {
	p.contexts = append(p.contexts, c)
	return p.Dynamic.Routes(c)
}

// endpoint returns that of the present run, nil for none.
func (p *sizeProbe) endpoint() *frontend.Endpoint {
	for _, c := range p.contexts {
		if c.Endpoint != nil && c.IsConfidential() {
			return c.Endpoint
		}
	}
	return nil
}

func (p *sizeProbe) noteEntry(ws ledger.WriteSet) {
	own := padding.Strip(ws)
	if p == nil || len(own) == len(ws) { // the test itself has written it
		return
	}
	own = slices.DeleteFunc(own, func(m ledger.MapWrites) bool {
		return ledger.IsPublic(m.Name) || strings.HasPrefix(m.Name, idempotency.Table)
	})
	own = append(own, ledger.MapWrites{Name: padding.Table, Removes: [][]byte{nil}})
	size := ledger.EntrySize(own) - ledger.EntrySize(nil)
	e := p.endpoint()
	if e == nil {
		p.meter.runs[sizedRun{entry: size}] = true
		return
	}
	_, onlyProves := ws.Map(frontend.ProofsTable)
	p.run.entry, p.run.storesResponse = size, e.Idempotency != nil && !onlyProves
	p.run.isSealed = slices.ContainsFunc(p.contexts, (*frontend.Context).TouchedSubject)
}

// endRun records a request with its response, or a job without one.
func (p *sizeProbe) endRun(request *server.Request, out *server.Response) {
	if p == nil {
		return
	}
	if e := p.endpoint(); e != nil {
		p.run.route = e.Verb + " " + e.FullPath()
		if out != nil {
			p.run.response = responseBytes(request, *out)
			p.run.hasHugeBody = len(out.Body) > padding.MaxResponse
			if p.run.storesResponse && !p.run.hasHugeBody {
				p.run.compact = compactBytes(*out)
			}
		}
		p.meter.runs[p.run] = true
	}
	p.run, p.contexts = sizedRun{}, nil
}

// clientHeaderBytes is room for the headers that a node adds for a real client, such as the name of
// its attempt.
const clientHeaderBytes = 128

// compactBytes returns the least block that holds a response in its compact stored form. That lacks
// the headers which the node adds once it has the transaction.
func compactBytes(out server.Response) int {
	fields := slices.DeleteFunc(slices.Clone(out.Fields), func(f server.Field) bool {
		return slices.Contains(laterHeaders, f.Name)
	})
	return frontend.ForwardedResponse{Fields: fields, Body: out.Body}.LeastStoredBlock()
}

var laterHeaders = []string{"x-concordat-receipt", "x-ms-ccf-transaction-id", server.HeaderWrote}

// responseBytes returns the least block that holds a response, both in HTTP and between nodes. It
// leaves out a receipt, whose length does not depend on the application.
func responseBytes(request *server.Request, out server.Response) int {
	out.Fields = slices.DeleteFunc(slices.Clone(out.Fields),
		func(f server.Field) bool { return f.Name == "x-concordat-receipt" })
	out.Block = 1
	between := frontend.ForwardedResponse{Fields: out.Fields, Body: out.Body}
	return max(server.WireSize(request, &out)+clientHeaderBytes, between.LeastBlock())
}
