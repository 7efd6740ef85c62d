package preview

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"concordat/governance/tables"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
)

// Value is one side of a row, in a form for people.
type Value struct {
	// Kind is json, certificate, text, binary, or present for rows that only have to exist.
	Kind string `json:"kind"`
	Size int    `json:"size"`
	// SHA256 is the digest of the bytes.
	SHA256       string         `json:"sha256"`
	JSON         jsondoc.Opaque `json:"json,omitempty"` // if small; certificates are described
	Certificates []Certificate  `json:"certificates,omitempty"`
	Hex          string         `json:"hex,omitempty"` // the first bytes of a binary value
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
	hexLine        = 32 // bytes of a binary value in one line
	maxJSON        = 32 << 10
	pemHead        = "-----BEGIN "
	standInKeyText = "unchanged" // for a certificate that the stand-in key made
)

// approxSize returns about how many bytes a value takes in a preview.
func (v *Value) approxSize() (n int) {
	if v == nil {
		return 0
	}
	for _, c := range v.Certificates {
		n += rowBytes + len(c.Subject)
	}
	return n + len(v.JSON)
}

// keyText returns different texts for different keys. So the empty key, and text that looks like
// hex, are in hex too.
func keyText(key []byte) string {
	digits, prefixed := bytes.CutPrefix(key, []byte("0x"))
	looksLikeHex := prefixed && len(digits)%2 == 0 &&
		len(bytes.TrimLeft(digits, "0123456789abcdef")) == 0
	switch {
	case bytes.Equal(key, tables.Z8):
		return ""
	case len(key) > 0 && isText(key) && !looksLikeHex:
		return string(key)
	}
	return fmt.Sprintf("0x%x", key)
}

// isText reports whether bytes are a text. A few control characters do not make them binary, or one
// of them would hide the rest.
func isText(b []byte) bool {
	controls := 0
	for _, c := range b {
		if c < ' ' && c != '\n' && c != '\r' && c != '\t' {
			controls++
		}
	}
	return utf8.Valid(b) && controls <= len(b)/8
}

// rawText returns bytes as they are if they are a text, and otherwise as hexadecimal lines.
func rawText(b []byte) string {
	if isText(b) {
		return string(b)
	}
	var text strings.Builder
	for line := range slices.Chunk(b, hexLine) {
		fmt.Fprintf(&text, "%x\n", line)
	}
	return text.String()
}

// renderedValue is a value with its text for people.
type renderedValue struct {
	value   *Value
	text    string
	omitted int // lines of the value that the text lacks
}

// renderValue finds out the kind of a value, and describes it.
func (r *dryRun) renderValue(table string, b []byte) renderedValue {
	digest := sha256.Sum256(b)
	v := &Value{Size: len(b), SHA256: hex.EncodeToString(digest[:])}
	switch {
	case bytes.Equal(b, tables.Z8):
		v.Kind = "present"
		return renderedValue{value: v, text: "present\n"}
	case table == tables.ModulesBytecode: // compiled from the modules, and never run
		return renderedValue{value: v, text: v.renderBinary(b)}
	case len(b) > maxValue:
		return renderedValue{v, v.renderBinary(b), 1 + bytes.Count(b, []byte("\n"))}
	}
	return renderedValue{value: v, text: r.renderText(v, table, b)}
}

// renderText returns all of a value as text. Code is returned byte for byte.
func (r *dryRun) renderText(v *Value, table string, b []byte) string {
	v.Kind = "text"
	if table == tables.ModulesTable && utf8.Valid(b) {
		return string(b)
	}
	if table == tables.BuiltinAppTable && utf8.Valid(b) {
		return diff.FormatBuiltinApp(b)
	}
	doc, err := jsondoc.Parse(b)
	s, isString := doc.Str()
	switch {
	case err != nil && !isText(b):
		return v.renderBinary(b) + rawText(b)
	case err != nil:
		s = string(b)
	case !isString:
		return r.renderJSON(v, doc)
	case table == tables.Constitution:
		return s
	}
	if v.Certificates = r.parseCertificates(s); len(v.Certificates) > 0 {
		v.Kind, s = "certificate", formatCertificates(v.Certificates, "\n", "\n")
	}
	return strings.TrimSuffix(s, "\n") + "\n"
}

// renderBinary returns a line with the size and the digest of a binary value.
func (v *Value) renderBinary(b []byte) string {
	v.Kind, v.Hex = "binary", hex.EncodeToString(b[:min(len(b), hexLine)])
	return fmt.Sprintf("%s, SHA-256 %s\n", escape.Plural(v.Size, "byte", "bytes"), v.SHA256)
}

// renderJSON returns a document as indented lines.
func (r *dryRun) renderJSON(v *Value, doc jsondoc.Value) string {
	doc, depth := r.normalizeJSON(doc)
	v.Kind = "json"
	if compact := doc.Append(nil); len(compact) <= maxJSON && depth <= diff.MaxIndentDepth {
		v.JSON = compact
	}
	return strings.Join(diff.JSON(doc), "\n") + "\n"
}

// normalizeJSON returns a document with sorted members and described certificates, and its depth.
func (r *dryRun) normalizeJSON(doc jsondoc.Value) (_ jsondoc.Value, depth int) {
	inner := func(v *jsondoc.Value) {
		var below int
		*v, below = r.normalizeJSON(*v)
		depth = max(depth, below+1)
	}
	items, members := doc.Items(), doc.Members()
	for i := range items {
		inner(&items[i])
	}
	for i := range members {
		inner(&members[i].Value)
	}
	slices.SortFunc(members, func(a, b jsondoc.Member) int { return cmp.Compare(a.Name, b.Name) })
	s, _ := doc.Str()
	if certs := r.parseCertificates(s); len(certs) > 0 {
		doc = jsondoc.NewString(formatCertificates(certs, ", ", "; "))
	}
	return doc, depth
}

// parseCertificates returns the certificates of a PEM text, or none if the text has anything else.
func (r *dryRun) parseCertificates(s string) (list []Certificate) {
	if !strings.HasPrefix(s, pemHead) {
		return nil
	}
	var reencoded []byte
	for block, rest := pem.Decode([]byte(s)); block != nil; block, rest = pem.Decode(rest) {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil
		}
		list = append(list, r.summariseCertificate(cert))
		bare := &pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}
		reencoded = append(reencoded, pem.EncodeToMemory(bare)...)
	}
	// The decoder skips whatever stands between and after the blocks.
	unwrap := strings.NewReplacer("\n", "", "\r", "")
	if unwrap.Replace(string(reencoded)) != unwrap.Replace(s) {
		return nil
	}
	return list
}

// formatCertificates joins the parts of each certificate by within, and the certificates by
// between.
func formatCertificates(certs []Certificate, within, between string) string {
	texts := make([]string, len(certs))
	for i, c := range certs {
		texts[i] = strings.Join(c.formatLines(), within)
	}
	return strings.Join(texts, between)
}

func (r *dryRun) summariseCertificate(cert *x509.Certificate) Certificate {
	c := Certificate{
		Subject: cert.Subject.String(), ID: keys.CertID(cert.Raw), Key: keys.CertKeyID(cert),
		NotBefore: cert.NotBefore.UTC().Format(time.RFC3339),
		NotAfter:  cert.NotAfter.UTC().Format(time.RFC3339),
	}
	if key, ok := cert.PublicKey.(*ecdsa.PublicKey); ok && r.standIn != nil &&
		keys.SamePublicKey(key, r.standIn.ServiceKey.Public()) {
		c.Key, c.ID = standInKeyText, "" // the real one is only made when the proposal is accepted
	}
	return c
}

func (c Certificate) formatLines() []string {
	lines := []string{"certificate of " + escape.Line(c.Subject)}
	if c.ID != "" {
		lines = append(lines, "id "+c.ID)
	}
	return append(lines, "key "+c.Key, "valid from "+c.NotBefore+" to "+c.NotAfter)
}
