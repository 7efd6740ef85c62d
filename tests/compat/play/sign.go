package play

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"path/filepath"
	"strconv"
	"time"

	"github.com/fxamacker/cbor/v2"

	"concordat/tests/compat/table"
)

// certID returns the id of a certificate: the digest of its DER.
func certID(text string) string {
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return ""
	}
	digest := sha256.Sum256(block.Bytes)
	return hex.EncodeToString(digest[:])
}

// buildSign1 makes a COSE_Sign1 message, valid or faulty as the step requires. Package ledger/cose
// makes only valid ones.
func (p *scenarioRunner) buildSign1(s *table.Signed) ([]byte, error) {
	payload := []byte(p.expandPlaceholders(s.Payload, true))
	head, unprotected := map[any]any{}, map[any]any{}
	for _, h := range s.Head {
		key, value := p.headerParameter(h)
		if key == int64(4) && s.Fault == table.UnprotectedKid {
			unprotected[key] = value
		} else {
			head[key] = value
		}
	}
	protected, err := cbor.Marshal(head)
	if err != nil {
		return nil, err
	}
	signed, err := cbor.Marshal([]any{"Signature1", protected, []byte{}, payload})
	if err != nil {
		return nil, err
	}
	signature, err := p.signECDSA(s.By, signed)
	if err != nil {
		return nil, err
	}
	content := any(payload)
	switch s.Fault {
	case table.WrongSignature:
		signature[5] ^= 1
	case table.WrongPayload:
		payload[len(payload)-1] ^= 1
	case table.NoPayload:
		content = nil
	}
	message := any([]any{protected, unprotected, content, signature})
	if s.Fault != table.NoTag {
		message = cbor.Tag{Number: 18, Content: message}
	}
	b, err := cbor.Marshal(message)
	if s.Fault == table.OneByteMore {
		b = append(b, 0)
	}
	return b, err
}

// headerParameter returns one header parameter. It adds the time, and types that JSON does not
// have.
func (p *scenarioRunner) headerParameter(h [2]any) (key, value any) {
	key, value = h[0], h[1]
	if n, ok := key.(float64); ok {
		key = int64(n)
	}
	now := time.Now().Unix()
	switch v := value.(type) {
	case float64:
		return key, int64(v)
	case string:
		switch v {
		case table.Now:
			return key, now
		case table.HourAgo:
			return key, now - 3600
		case table.NowAsText:
			return key, strconv.FormatInt(now, 10)
		}
		if v = p.expandPlaceholders(v, false); key == int64(4) {
			return key, []byte(v)
		}
		return key, v
	}
	return key, value
}

// signECDSA returns the two numbers of ECDSA, each as long as the curve's.
func (p *scenarioRunner) signECDSA(by string, text []byte) ([]byte, error) {
	pair, err := tls.LoadX509KeyPair(filepath.Join(p.dir, by+"_cert.pem"),
		filepath.Join(p.dir, by+"_privk.pem"))
	if err != nil {
		return nil, err
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok {
		return nil, errors.New("the key of " + by + " is none of an elliptic curve")
	}
	size := (key.Curve.Params().BitSize + 7) / 8
	hash := map[int]crypto.Hash{32: crypto.SHA256, 48: crypto.SHA384, 66: crypto.SHA512}[size].New()
	hash.Write(text)
	r, s, err := ecdsa.Sign(rand.Reader, key, hash.Sum(nil))
	if err != nil {
		return nil, err
	}
	return append(r.FillBytes(make([]byte, size)), s.FillBytes(make([]byte, size))...), nil
}
