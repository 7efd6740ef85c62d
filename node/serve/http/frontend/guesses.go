package frontend

import (
	"slices"

	"concordat/ledger/kv"
	"concordat/node/host/budget"
)

// This file learns which hot key the requests of an endpoint will conflict over, so that they can
// queue before they run (DESIGN.md, Conflicts).

// guessKey names the requests that a guess is about: those of one client at an endpoint, or with an
// empty client all of them.
type guessKey struct{ verb, path, client string }

// guess is a resource that such requests have lately both read and written.
type guess struct {
	resource kv.Resource
	score    int
}

// Each first run that confirms a guess adds one to its score. So a guess is followed while four in
// five do.
const (
	minGuessScore = 8
	maxGuessScore = 16
	guessPenalty  = 4
	maxGuesses    = 1024
)

// guesses has the guesses of a conflictQueue, whose lock guards it.
type guesses map[guessKey]*guess

// guessKeys returns the keys of the guesses about a request, the most specific first. A client is
// named by its TLS certificate, which is known before authentication.
func (c *Context) guessKeys() []guessKey {
	all := guessKey{verb: c.Endpoint.Verb, path: c.Endpoint.fullPath}
	own := all
	if own.client = c.Session.PeerID(); own == all {
		return []guessKey{all}
	}
	return []guessKey{own, all}
}

// propose begins a guess for each key without one. If the table is full, the new guess displaces a
// random one, so that a caller with many certificates cannot keep others out.
func (gs *guesses) propose(keys []guessKey, claims []kv.Claim) {
	at := slices.IndexFunc(claims, func(c kv.Claim) bool { return c.Access == kv.Reads|kv.Writes })
	for _, key := range keys {
		if at < 0 || (*gs)[key] != nil {
			continue
		}
		if *gs == nil {
			*gs = guesses{}
		}
		for other := range *gs {
			if len(*gs) < maxGuesses {
				break
			}
			delete(*gs, other)
		}
		(*gs)[key] = &guess{resource: claims[at].Resource, score: 1}
	}
}

// score counts a first run for or against the guesses about its request.
func (gs guesses) score(keys []guessKey, confirms func(kv.Resource) bool) {
	for _, key := range keys {
		switch g := gs[key]; {
		case g == nil:
		case confirms(g.resource):
			g.score = min(g.score+1, maxGuessScore)
		case g.score > guessPenalty:
			g.score -= guessPenalty
		default:
			delete(gs, key)
		}
	}
}

// find returns the resource and the key of the first guess that is good enough to follow.
func (gs guesses) find(keys []guessKey) (kv.Resource, guessKey, bool) {
	for _, key := range keys {
		if g := gs[key]; g != nil && g.score >= minGuessScore {
			return g.resource, key, true
		}
	}
	return 0, guessKey{}, false
}

// misses has the callers that took a turn on a wrong guess. They follow no guess about all requests
// of that endpoint until one of their runs confirms it. Otherwise a caller with long runs could
// hold the turn on another's key again and again, without touching that key.
type misses map[missKey]struct{}

type missKey struct {
	endpoint guessKey
	caller   budget.Caller
}

func (m *misses) add(key missKey) {
	if *m == nil {
		*m = misses{}
	}
	if len(*m) < maxGuesses {
		(*m)[key] = struct{}{}
	}
}

// excludes reports whether a caller may not follow a guess. A full table stands for all callers.
func (m misses) excludes(key guessKey, caller budget.Caller) bool {
	_, missed := m[missKey{key, caller}]
	return key.client == "" && (missed || len(m) == maxGuesses)
}
