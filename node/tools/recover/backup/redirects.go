package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"concordat/ledger"
	"concordat/ledger/base/silence"
)

// redirects.go keeps a copy at the node that it was given, under the name that it was given. A node
// redirects to published addresses, which this machine may not reach.

// statusElsewhere takes the place of a redirection to another node, so that no client follows it.
const statusElsewhere = http.StatusMisdirectedRequest

// maxHops bounds the other nodes that are asked for one file.
const maxHops = 8

// keepName takes the address out of a redirection from a search to a file's name, which is to the
// node itself. It reports whether the response is another redirection.
func keepName(r *http.Response) (isElsewhere bool) {
	to, err := r.Location()
	if err != nil || r.StatusCode/100 != 3 {
		return false
	}
	if to.Path == r.Request.URL.Path {
		return true
	}
	r.Header.Set("Location", to.RequestURI())
	return false
}

// keepAtNode also ends a redirection to another node.
func keepAtNode(r *http.Response) {
	if keepName(r) {
		r.StatusCode = statusElsewhere
	}
}

// elsewhereError means that a node lacks a file, and names a node that may have it.
type elsewhereError struct{ host string }

func (elsewhereError) Error() string { return "the node does not have the file" }

func (elsewhereError) Unwrap() error { return ErrNotFound }

// followToOthers goes on with a search that ended with err. What other nodes do not give counts as
// not found.
func (r *Remote) followToOthers(ctx context.Context, s *fileRoute, path string, o Object,
	err error) (Object, error) {
	for range maxHops {
		next, ok := errors.AsType[elsewhereError](err)
		if !ok {
			break
		}
		if o, err = r.headAt(ctx, next.host, s, path); err != nil && !errors.Is(err, ErrNotFound) {
			return o, cmp.Or(ctx.Err(), fmt.Errorf("%w at the node, and at %s: %v", ErrNotFound, next.host, err))
		}
	}
	return o, err
}

// headAt asks another node for a file, but does not wait long for it.
func (r *Remote) headAt(ctx context.Context, host string, s *fileRoute,
	path string) (Object, error) {
	ctx, timer := silence.WithTimeout(ctx, probeTimeout)
	defer timer.Stop()
	other := &Remote{Client: r.Client.At("https://" + host)}
	o, err := other.headObject(ctx, s, path)
	o.node = other.Client
	return o, err
}

// hasOwnEntries reports whether the node itself has written the ledger from a seqno on, and can
// send it. If it has no complete file there, the tail gets those entries.
func (r *Remote) hasOwnEntries(ctx context.Context, seqno ledger.Seqno) bool {
	var state struct {
		Startup ledger.Seqno `json:"startup_seqno"`
	}
	if r.Client.GetJSON(ctx, "/node/state", &state) != nil || seqno <= state.Startup {
		return false
	}
	a, err := r.Client.Do(ctx, http.MethodHead, entriesPath(seqno), nil, nil)
	return err == nil && a.Err() == nil
}
