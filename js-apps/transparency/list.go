package transparency

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"math"
	"strconv"
	"time"

	"concordat/ledger"
	"concordat/node/app"
)

// pageSize bounds the ids of one page.
const pageSize = 1000

// pagesPath is followed by a cursor. That is not in the query, because pyscitt replaces the query
// of a link by its own, and would read the first page for ever.
const pagesPath = "/entries/txIds/pages/"

func digestMark(digest []byte) string { return "digest:" + hex.EncodeToString(digest) }

// subjectMark has a digest, since a subject may be long.
func subjectMark(subject string) string {
	digest := sha256.Sum256([]byte(subject))
	return "subject:" + hex.EncodeToString(digest[:])
}

// listing is what is left of a list: the entries first to last that have a mark, or all for "".
type listing struct {
	first, last ledger.Seqno
	mark        string
}

// cursor encodes a listing. It needs no secret, since any caller may ask for any list. Its checksum
// keeps a damaged cursor from leaving out entries unnoticed.
func (l listing) cursor() string {
	b := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, l.first), l.last)
	b = append(b, l.mark...)
	b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
	return base64.RawURLEncoding.EncodeToString(b)
}

func parseCursor(text string) (listing, error) {
	const seqnoBytes, checksumBytes = 8, 4
	if b, _ := base64.RawURLEncoding.DecodeString(text); len(b) >= 2*seqnoBytes+checksumBytes {
		l := listing{
			binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[seqnoBytes:]),
			string(b[2*seqnoBytes : len(b)-checksumBytes]),
		}
		if l.cursor() == text && 0 < l.first && l.first <= l.last && l.last <= math.MaxInt64 {
			return l, nil
		}
	}
	return listing{}, badRequest(codeBadQuery, "The cursor was changed: use nextLink as it is.")
}

// parseListing reads a query, given the function that looks up its parameters.
func parseListing(query func(name string) (string, bool)) (l listing, err error) {
	l = listing{first: 1, last: math.MaxInt64}
	for name, seqno := range map[string]*ledger.Seqno{"from": &l.first, "to": &l.last} {
		if text, ok := query(name); ok {
			if *seqno, err = strconv.ParseUint(text, 10, 63); err != nil {
				return l, badRequest(codeBadQuery, "from and to must be seqnos, such as 15.")
			}
		}
	}
	if l.first > l.last {
		return l, badRequest(app.CodeInvalidInput, "from must not be greater than to.")
	}
	l.first = max(l.first, 1)
	subject, bySubject := query("subject")
	text, byDigest := query("digest")
	switch digest, err := hex.DecodeString(text); {
	case bySubject && byDigest:
		return l, badRequest(codeBadQuery, "Give a digest or a subject, not both.")
	case bySubject:
		l.mark = subjectMark(subject)
	case byDigest && (err != nil || len(digest) != sha256.Size):
		return l, badRequest(codeBadQuery, "digest must be a SHA-256, as 64 hex digits.")
	case byDigest:
		l.mark = digestMark(digest)
	}
	return l, nil
}

func listFirstPage(c *app.Ctx) error {
	l, err := parseListing(c.Query)
	if err != nil {
		return err
	}
	l.last = min(l.last, c.LastCommitted().Seqno)
	return respondPage(c, l)
}

func listNextPage(c *app.Ctx) error {
	l, err := parseCursor(c.Param("cursor"))
	if err != nil {
		return err
	}
	return respondPage(c, l)
}

type page struct {
	TransactionIDs []string `json:"transactionIds"`
	NextLink       string   `json:"nextLink,omitempty"`
}

func respondPage(c *app.Ctx, l listing) error {
	seqnos, rest, behind, err := l.collectPage(func(s app.Span) ([]ledger.Seqno, ledger.Seqno,
		error) {
		if l.mark == "" {
			return statements.WritesIn(c, statementKey, s)
		}
		return marks.WritesIn(c, l.mark, s)
	})
	if err != nil {
		return err
	}
	if behind {
		return errNotIndexed(c, l)
	}
	p := page{TransactionIDs: make([]string, len(seqnos))}
	for i, seqno := range seqnos {
		view, known := c.ViewAt(seqno)
		if !known {
			return errNotIndexed(c, l)
		}
		p.TransactionIDs[i] = ledger.TxID{View: view, Seqno: seqno}.String()
	}
	if rest.first <= rest.last {
		p.NextLink = pagesPath + rest.cursor()
	}
	return c.JSON(p)
}

// finder asks the index. Its result is complete up to through.
type finder func(app.Span) (seqnos []ledger.Seqno, through ledger.Seqno, err error)

// collectPage waits a little for the index, so that a list has the entries that were just
// committed, and a short list needs no second page. behind is set if the index lags and has no
// entry so far: an empty page would look like "not registered".
func (l listing) collectPage(find finder) (seqnos []ledger.Seqno, rest listing, behind bool,
	err error) {
	deadline := time.Now().Add(readTimeout)
	for l.first <= l.last && len(seqnos) < pageSize {
		found, through, err := find(app.Span{
			First: l.first, Last: l.last, Limit: pageSize - len(seqnos),
			Timeout: max(time.Until(deadline), 0),
		})
		if err != nil {
			return nil, l, false, err
		}
		if through < l.first {
			break
		}
		if seqnos, l.first = append(seqnos, found...), through+1; time.Now().After(deadline) {
			break
		}
	}
	return seqnos, l, len(seqnos) == 0 && l.first <= l.last, nil
}

func errNotIndexed(c *app.Ctx, l listing) error {
	through, err := statements.IndexedThrough(c)
	if err != nil {
		return err
	}
	return app.Unavailable(codeNotIndexed,
		"This node's index has reached seqno %d of %d: ask again.", through, l.last)
}
