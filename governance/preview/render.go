package preview

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"concordat/governance/diff"
	"concordat/governance/tables"
	"concordat/ledger/keys"
)

// Value is one side of a row, in a form for people.
type Value struct {
	// Kind is json, certificate, text, binary, or present for rows that only have to exist.
	Kind string `json:"kind"`
	Size int    `json:"size"`
	// SHA256 is the digest of the bytes.
	SHA256       string        `json:"sha256"`
	JSON         any           `json:"json,omitempty"` // with descriptions in place of certificates and long texts
	Certificates []Certificate `json:"certificates,omitempty"`
	Hex          string        `json:"hex,omitempty"` // the first bytes of a binary value
}

// Certificate has the parts of a certificate that people compare.
type Certificate struct {
	Subject   string `json:"subject"`
	ID        string `json:"id"` // SHA-256 of the certificate: a member's or user's id
	Key       string `json:"key"`
	NotBefore string `json:"notBefore"`
	NotAfter  string `json:"notAfter"`
}

const (
	maxHex      = 32  // bytes of a binary value that are shown
	maxString   = 512 // bytes of a text inside JSON
	maxJSON     = 32 << 10
	maxNested   = 24 // levels of JSON: each line is indented by its level
	maxCerts    = 16
	pemHead     = "-----BEGIN "
	keyStandsIn = "unchanged" // for a certificate that the stand-in key made
)

func keyText(key []byte) string {
	if bytes.Equal(key, tables.Z8) {
		return ""
	}
	if s := string(key); printable(s) && len(s) <= diff.MaxWidth {
		return s
	}
	if len(key) > maxHex {
		return fmt.Sprintf("0x%x… (%d bytes)", key[:maxHex], len(key))
	}
	return fmt.Sprintf("0x%x", key)
}

// printable reports whether bytes are a text.
func printable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(c rune) bool {
		return c < 0x20 && c != '\n' && c != '\r' && c != '\t' || c == 0x7f
	})
}

// render finds out the kind of a value, and returns it with its lines for people.
func (r *rehearsal) render(b []byte) (*Value, []string) {
	digest := sha256.Sum256(b)
	v := &Value{Size: len(b), SHA256: hex.EncodeToString(digest[:])}
	switch {
	case bytes.Equal(b, tables.Z8):
		v.Kind = "present"
		return v, []string{"present"}
	case len(b) > maxValue:
		return v.binary(b)
	}
	if lines, ok := r.json(v, b); ok {
		return v, lines
	}
	return r.text(v, string(b), b)
}

// text renders a text: certificates, or lines.
func (r *rehearsal) text(v *Value, s string, raw []byte) (*Value, []string) {
	if certs := r.certificates(s); len(certs) > 0 {
		v.Kind, v.Certificates = "certificate", certs
		var lines []string
		for _, c := range certs {
			lines = append(lines, c.lines()...)
		}
		return v, lines
	}
	if !printable(s) {
		return v.binary(raw)
	}
	v.Kind = "text"
	return v, strings.Split(strings.TrimSuffix(s, "\n"), "\n")
}

func (v *Value) binary(b []byte) (*Value, []string) {
	v.Kind, v.Hex = "binary", hex.EncodeToString(b[:min(len(b), maxHex)])
	more := ""
	if len(b) > maxHex {
		more = "…"
	}
	return v, []string{fmt.Sprintf("%d bytes, SHA-256 %s: %s%s", v.Size, v.SHA256, v.Hex, more)}
}

// json renders a JSON document. A document that is a single string is rendered as that text,
// because the constitution is stored so.
func (r *rehearsal) json(v *Value, b []byte) ([]string, bool) {
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	var doc any
	if d.Decode(&doc) != nil || d.More() {
		return nil, false
	}
	if s, ok := doc.(string); ok {
		_, lines := r.text(v, s, b)
		return lines, true
	}
	doc = r.short(doc, 0)
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	if e.Encode(doc) != nil {
		return nil, false
	}
	v.Kind = "json"
	if out.Len() <= maxJSON {
		v.JSON = doc
	}
	return strings.Split(strings.TrimSuffix(out.String(), "\n"), "\n"), true
}

// short replaces certificates, long texts and deeply nested values inside a document by
// descriptions.
func (r *rehearsal) short(doc any, level int) any {
	switch d := doc.(type) {
	case map[string]any:
		if level == maxNested {
			return nested(d)
		}
		for name, v := range d {
			d[name] = r.short(v, level+1)
		}
	case []any:
		if level == maxNested {
			return nested(d)
		}
		for i, v := range d {
			d[i] = r.short(v, level+1)
		}
	case string:
		if certs := r.certificates(d); len(certs) > 0 {
			texts := make([]string, len(certs))
			for i, c := range certs {
				texts[i] = strings.Join(c.lines(), ", ")
			}
			return strings.Join(texts, "; ")
		}
		if len(d) > maxString {
			digest := sha256.Sum256([]byte(d))
			return fmt.Sprintf("(text of %d bytes, SHA-256 %x)", len(d), digest)
		}
	}
	return doc
}

func nested(doc any) string {
	text, _ := json.Marshal(doc) // it was JSON
	return fmt.Sprintf("(JSON of %d bytes, SHA-256 %x)", len(text), sha256.Sum256(text))
}

// certificates returns the certificates of a PEM text, or none if the text has anything else.
func (r *rehearsal) certificates(s string) (list []Certificate) {
	if !strings.HasPrefix(s, pemHead) {
		return nil
	}
	for rest := []byte(s); len(list) < maxCerts; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			return nil
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil
		}
		list = append(list, r.certificate(cert))
	}
	return list
}

func (r *rehearsal) certificate(cert *x509.Certificate) Certificate {
	c := Certificate{
		Subject: cert.Subject.String(), ID: keys.CertID(cert.Raw), Key: keys.CertKeyID(cert),
		NotBefore: cert.NotBefore.UTC().Format(time.RFC3339),
		NotAfter:  cert.NotAfter.UTC().Format(time.RFC3339),
	}
	if key, ok := cert.PublicKey.(*ecdsa.PublicKey); ok && r.standIn != nil &&
		keys.SamePublicKey(key, r.standIn.ServiceKey.Public()) {
		c.Key, c.ID = keyStandsIn, "" // the real one is only made when the proposal is accepted
	}
	return c
}

func (c Certificate) lines() []string {
	lines := []string{"certificate of " + c.Subject}
	if c.ID != "" {
		lines = append(lines, "id "+c.ID)
	}
	return append(lines, "key "+c.Key, "valid from "+c.NotBefore+" to "+c.NotAfter)
}
