package gologging

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"concordat/node/app"
)

// computeETag returns the digest of the message, without the quotes that HTTP demands around it,
// because clients of CCF's sample look for it so. Conditions may have the quotes.
func computeETag(msg string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(msg))) }

// etagPattern matches what a condition may list.
var etagPattern = regexp.MustCompile(`^(\*|"[^"]*"|[0-9a-f]{64})$`)

// preconditions are a request's conditions about its record.
type preconditions struct {
	match, noneMatch []string // entity tags, or "*"; nil without the header
}

func parsePreconditions(c *app.Ctx) (k preconditions, err error) {
	if k.match, err = parseETags(c, "if-match"); err == nil {
		k.noneMatch, err = parseETags(c, "if-none-match")
	}
	return k, err
}

func parseETags(c *app.Ctx, header string) ([]string, error) {
	text, ok := c.Header(header)
	if !ok {
		return nil, nil
	}
	var list []string
	for item := range strings.SplitSeq(text, ",") {
		item = strings.TrimSpace(item)
		if !etagPattern.MatchString(item) {
			return nil, app.Errorf(http.StatusBadRequest, app.CodeInvalidHeaderValue,
				"Invalid value for %s: expected entity tags in quotes, or *.", header)
		}
		list = append(list, item)
	}
	return list, nil
}

func matchesETag(tags []string, etag string) bool {
	for _, tag := range tags {
		if tag == "*" || strings.Trim(tag, `"`) == etag {
			return true
		}
	}
	return false
}

func (k preconditions) arePresent() bool { return k.match != nil || k.noneMatch != nil }

func errChanged() error {
	return app.Errorf(http.StatusPreconditionFailed, app.CodePreconditionFailed,
		"Resource has changed")
}

// conditionalPost stores a record if its conditions hold. If the record asks for it, the SHA-256 of
// the message becomes the claims digest, so that the transaction's receipt covers the message.
func (t recordTable) conditionalPost(c *app.Ctx, r record) (bool, error) {
	k, err := parsePreconditions(c)
	if err != nil {
		return false, err
	}
	if k.arePresent() {
		old, exists, err := t.scopedMap(c).Get(c, r.key())
		if err != nil {
			return false, err
		}
		if k.match != nil && (!exists || !matchesETag(k.match, computeETag(old))) ||
			exists && matchesETag(k.noneMatch, computeETag(old)) {
			return false, errChanged()
		}
	}
	if r.Claim {
		c.SetClaims(sha256.Sum256([]byte(r.Msg)))
	}
	c.SetHeader("etag", computeETag(r.Msg))
	return t.postRecord(c, r)
}

// checkRead checks the conditions of a request that writes nothing.
func (k preconditions) checkRead(c *app.Ctx, msg string) error {
	etag := computeETag(msg)
	if k.match != nil && !matchesETag(k.match, etag) {
		return errChanged()
	}
	if matchesETag(k.noneMatch, etag) {
		c.SetHeader("etag", etag)
		c.Respond(http.StatusNotModified, "", nil)
		return app.ErrAnswered
	}
	return nil
}

func (t recordTable) conditionalGet(c *app.Ctx, in byID) (*message, error) {
	k, err := parsePreconditions(c)
	if err != nil {
		return nil, err
	}
	m, err := t.getRecord(c, in)
	if err != nil {
		return nil, err
	}
	c.SetHeader("etag", computeETag(m.Msg))
	return m, k.checkRead(c, m.Msg)
}

// conditionalRemove returns false if a record with a condition does not exist, because there is
// nothing to do.
func (t recordTable) conditionalRemove(c *app.Ctx, in byID) (bool, error) {
	k, err := parsePreconditions(c)
	if err != nil {
		return false, err
	}
	if k.arePresent() {
		msg, exists, err := t.scopedMap(c).Get(c, in.ID)
		if err != nil || !exists {
			return false, err
		}
		if err := k.checkRead(c, msg); err != nil {
			return false, err
		}
	}
	return t.removeRecord(c, in)
}
