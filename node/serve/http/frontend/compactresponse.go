package frontend

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"slices"
	"strings"

	"concordat/ledger/answer"
	"concordat/ledger/padding"
	"concordat/node/serve/http/idempotency"
	"concordat/node/serve/http/server"
)

// This file encodes a response for the row of its idempotency key (docs/spec/http.md, Stored
// responses). Most of a provable answer is its claims, which are JSON in base64. The compact form
// has them in binary.

// compactVersion takes the place of wireVersion in a compact response.
const compactVersion = 2

// storesCompactly reports whether the row of this request may have the compact form. A confidential
// application must ask for it: a shorter row moves the boundaries between the size classes of its
// entries, and could part two outcomes that share a class. Members can then trust no node that
// cannot read the form.
func (c *Context) storesCompactly() bool {
	if !c.provesAnswer() {
		return false
	}
	if c.IsConfidential() {
		return c.padding.Stored > 0
	}
	isReadByAll := c.Frontend.cfg.CompactResponses
	return isReadByAll != nil && isReadByAll()
}

// encodeStored returns the kind and the response of a row. A compact response gets KindTooLarge: a
// node that cannot read it then names the transaction in a 409, and does not run the request again.
func (c *Context) encodeStored(kind idempotency.Kind,
	resp *server.Response) (idempotency.Kind, []byte, error) {
	r := ForwardedResponse{Status: resp.Status, Fields: resp.Fields, Body: resp.Body, Length: -1}
	if kind == idempotency.KindResponse && c.storesCompactly() {
		if compact, ok := r.marshalCompact(); ok {
			return idempotency.KindTooLarge, r.padCompact(compact, c.padding.Stored), nil
		}
	}
	full, err := r.marshalPadded(c.padding.StoredBlock())
	return kind, full, err
}

// unpaddedBytes are those of an encoded response that marshalPadded does not count towards a block:
// the fixed head, and the length of the body.
const unpaddedBytes = 16

// padCompact appends zeros to the compact form of r. It then has one of the lengths that
// marshalPadded gives for this block, so the length of a row does not tell its form.
func (r ForwardedResponse) padCompact(compact []byte, block int) []byte {
	if block == 0 {
		return compact
	}
	size := unpaddedBytes + padding.RoundUp(r.countCompact(compact), block)
	return append(compact, make([]byte, size-len(compact))...)
}

// countCompact returns how much of its blocks the compact form of r takes. The caller counts with
// all of its room, however well it packs.
func (r ForwardedResponse) countCompact(compact []byte) int {
	_, caller := findCaller(r.Fields)
	packed, _ := packClaims(caller) // marshalCompact has packed all of the claims
	room := padding.RoundUp(len(caller), padding.CallerBytes)
	return len(compact) - unpaddedBytes + room - len(packed)
}

// LeastStoredBlock returns how large padding.Sizes.Stored must be to hold the response.
func (r ForwardedResponse) LeastStoredBlock() int {
	if compact, ok := r.marshalCompact(); ok {
		return r.countCompact(compact)
	}
	return r.LeastBlock()
}

// marshalCompact puts the packed claims into a header without a name. It returns false for a
// response without claims, or one that cannot be encoded.
func (r ForwardedResponse) marshalCompact() ([]byte, bool) {
	at := slices.IndexFunc(r.Fields, func(f server.Field) bool { return f.Name == answer.Header })
	if at < 0 {
		return nil, false
	}
	claims, err := base64.RawURLEncoding.DecodeString(r.Fields[at].Value)
	packed, ok := packClaims(claims)
	if err != nil || !ok {
		return nil, false
	}
	compact := r
	compact.Fields = slices.Clone(r.Fields)
	compact.Fields[at] = server.Field{Value: string(packed)}
	b, err := compact.Marshal()
	if err != nil {
		return nil, false
	}
	b[0] = compactVersion
	return b, true
}

// decodeStored returns the response of a row, and what kind of response that is. As with
// ParseForwardedResponse, an error comes with what could be read.
func decodeStored(row *idempotency.Row) (idempotency.Kind, *ForwardedResponse, error) {
	isCompact := bytes.HasPrefix(row.Response, []byte{compactVersion})
	if row.Kind != idempotency.KindTooLarge || !isCompact {
		r, err := ParseForwardedResponse(row.Response)
		return row.Kind, r, err
	}
	p := wireDecoder{rest: row.Response}
	p.readRaw(2) // the version, and flags that no stored response has
	r := &ForwardedResponse{Status: int(p.readUint16()), Length: -1}
	p.readUint64()
	r.Fields = p.readFields()
	r.Body = p.readBytes(maxForwardedBody) // the rest is padding
	for i, f := range r.Fields {
		if f.Name == "" {
			claims, err := unpackClaims(f.Value)
			r.Fields[i] = headerField(answer.Header, encodeHeaderValue(claims))
			p.err = errors.Join(p.err, err)
		}
	}
	return idempotency.KindResponse, r, p.err
}

// JSON has no byte below a blank, so packed claims use those as codes.
const (
	// digestCode comes before 32 bytes, which stand for 64 hex digits.
	digestCode  = 0
	digestBytes = 32
)

// claimPhrases have the codes from 1 on. Stored rows have those codes, so the list may only grow.
var claimPhrases = [...]string{
	`{"version":"concordat-answer/1","salt":"`, `","app":{"kind":"`, `","digest":"`, `"},"time":`,
	`,"caller":[`, `{"policy":"`, `","id":"`, `","account":"`, `],"method":"`, `","target":"`,
	`","request_type":"`, `","request_digest":"`, `","status":`, `,"response_type":"`,
	`","response_digest":"`, `","wrote":true}`,
}

// codesBeforeDigests are those of the phrases after which a digest is packed. Digits elsewhere stay
// as they are, or the characters of a request's target would decide the length of its row.
var codesBeforeDigests = []byte{1, 3, 7, 8, 12, 15}

// packClaims returns false for a text that has a byte of the codes.
func packClaims(text []byte) (packed []byte, ok bool) {
	packed = make([]byte, 0, len(text))
	for len(text) > 0 {
		if text[0] < ' ' {
			return nil, false
		}
		code := findPhrase(text)
		if code == 0 {
			packed, text = append(packed, text[0]), text[1:]
			continue
		}
		packed, text = append(packed, code), text[len(claimPhrases[code-1]):]
		if slices.Contains(codesBeforeDigests, code) && beginsWithDigest(text) {
			const n = 2 * digestBytes
			packed, _ = hex.AppendDecode(append(packed, digestCode), text[:n]) // they are digits
			text = text[n:]
		}
	}
	return packed, true
}

// findPhrase returns the code of the phrase with which a text begins, 0 for none.
func findPhrase(text []byte) byte {
	for i, phrase := range &claimPhrases {
		if text[0] == phrase[0] && string(text[:min(len(text), len(phrase))]) == phrase {
			return byte(i + 1)
		}
	}
	return 0
}

func beginsWithDigest(text []byte) bool {
	isOther := func(b byte) bool { return strings.IndexByte("0123456789abcdef", b) < 0 }
	return len(text) >= 2*digestBytes && !slices.ContainsFunc(text[:2*digestBytes], isOther)
}

var errPackedClaims = errors.New("its claims are malformed")

func unpackClaims(packed string) (text []byte, err error) {
	for len(packed) > 0 {
		code := packed[0]
		switch packed = packed[1:]; {
		case code >= ' ':
			text = append(text, code)
		case code == digestCode && len(packed) >= digestBytes:
			text = hex.AppendEncode(text, []byte(packed[:digestBytes]))
			packed = packed[digestBytes:]
		case code != digestCode && int(code) <= len(claimPhrases):
			text = append(text, claimPhrases[code-1]...)
		default:
			return nil, errPackedClaims
		}
	}
	return text, nil
}
