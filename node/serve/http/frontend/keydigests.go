package frontend

import (
	"crypto/sha256"
	"slices"

	"concordat/ledger/base/jsondoc"
	"concordat/node/serve/http/idempotency"
)

// This file makes the digests under which a request's response is stored. Rows of released versions
// have them, so none of them may change.

// digestKeyedRequest returns nil for a request without a key.
func (c *Context) digestKeyedRequest() (*keyedRequest, error) {
	if c.Endpoint.Idempotency == nil || c.Ledger() == nil {
		return nil, nil
	}
	header, key, err := c.Endpoint.Idempotency.findKey(c.Req)
	if key == "" {
		return nil, err
	}
	k := &keyedRequest{header: header, text: key, standsIn: header != HeaderIdempotencyKey}
	k.Owner, k.View, k.Routes = ownerOf(c.Caller), c.Ledger().View(), c.routes.fingerprint()
	k.SetTime(key)
	k.Clock = c.Frontend.readClock
	body := sha256.Sum256(c.Req.Body)
	b := appendTexts(make([]byte, 0, 512), c.Local, c.Query.Raw, c.Req.Get(contentType))
	k.Content = idempotency.Sum(append(b, body[:]...))
	if header == headerAzureID {
		k.SameContents = []idempotency.Digest{k.Content, digestPath(key, c.Local)}
	}

	// An application's own request id may name several requests.
	digest := func(route, key string, withContent bool) idempotency.Digest {
		b = c.appendCaller(appendTexts(b[:0], c.Endpoint.Verb, route, header, key), c.Caller)
		if withContent {
			b = append(b, k.Content[:]...)
		}
		return idempotency.Sum(b)
	}
	severalRequests := k.standsIn && header != headerAzureID
	k.Key = digest(c.Endpoint.fullPath, key, severalRequests)
	k.Aliases[0] = digest(c.Local, key, severalRequests)
	untrimmed := c.Req.Get(header)
	if !k.standsIn {
		untrimmed = unquoteKey(untrimmed)
	}
	k.LegacyKey = digest(c.Endpoint.fullPath, untrimmed, k.standsIn)
	if hasOnlyBuiltinPolicies(c.Caller) {
		b = appendTexts(b[:0], "sent", c.Endpoint.Verb, header, key, c.Session.PeerID(),
			c.Req.Get("authorization"))
		k.Aliases[1] = idempotency.Sum(append(b, k.Content[:]...))
		if !severalRequests {
			k.SealedAlias = sealedAlias{c}
		}
	}
	return k, nil
}

// builtinPolicies know a caller by nothing but its certificate, its token and the body. So equal
// requests have one caller, whichever of these policies admits them.
var builtinPolicies = []string{
	"no_auth", "user_cert", "member_cert", "any_cert", "jwt", "user_cose_sign1", "org_cert",
}

func hasOnlyBuiltinPolicies(id *Identity) bool {
	if id == nil {
		return true
	}
	for _, name := range id.Names {
		if !hasOnlyBuiltinPolicies(id.Each[name]) {
			return false
		}
	}
	return len(id.Names) > 0 || slices.Contains(builtinPolicies, id.Policy)
}

// appendCaller appends what tells a caller from all others, and outlasts a renewed token.
func (c *Context) appendCaller(b []byte, id *Identity) []byte {
	switch {
	case id == nil:
	case len(id.Names) > 0:
		b = appendTexts(b, "all", id.Policy)
		for _, name := range id.Names {
			b = c.appendCaller(b, id.Each[name])
		}
		return b
	case id.JWT != nil && id.JWT.Subject != "":
		// Only handlers check these claims, and they do not run for a repeat.
		if claims, err := jsondoc.Parse(id.JWT.Payload); err == nil {
			b = appendBytes(appendTexts(b, "for"),
				claims.Get("aud").Append(append(claims.Get("iss").Append(nil), ',')))
		}
		return appendTexts(b, "subject", id.JWT.KeyIssuer, id.JWT.Subject)
	case id.ID != "":
		return appendTexts(b, "id", id.Policy, id.stableID())
	}
	// The handler may know more than the policy.
	return appendTexts(b, "credentials", c.Session.PeerID(), c.Req.Get("authorization"))
}

// ownerOf returns on whose account the keys of a caller are retained.
func ownerOf(id *Identity) idempotency.Digest {
	switch {
	case id == nil:
	case len(id.Names) > 0:
		var parts []byte
		for _, name := range id.Names {
			if part := ownerOf(id.Each[name]); part != idempotency.AnonymousOwner {
				parts = append(parts, part[:]...)
			}
		}
		if parts != nil {
			return idempotency.Sum(parts)
		}
	case id.JWT != nil && id.JWT.Subject != "":
		return digestTexts("subject", id.JWT.KeyIssuer, id.JWT.Subject)
	case id.ID != "" && id.Policy != "any_cert":
		return digestTexts("id", id.Policy, id.stableID())
	}
	return idempotency.AnonymousOwner
}

func digestTexts(texts ...string) idempotency.Digest {
	return idempotency.Sum(appendTexts(make([]byte, 0, 256), texts...))
}

func appendTexts(b []byte, texts ...string) []byte {
	for _, text := range texts {
		b = appendBytes(b, text)
	}
	return b
}
