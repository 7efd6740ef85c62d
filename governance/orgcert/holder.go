package orgcert

// This file says who holds a certificate: its subject, and without a common name also its
// alternative names.

import (
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger/kv"
)

// maxSubjectBytes keeps a subject within the claims of a proof.
const maxSubjectBytes = 1024

// attribute is a part of a subject, whose kind is a dotted OID, or an alternative name.
type attribute struct{ kind, value string }

// holder has the attributes of a subject in the certificate's order, and then alternative names.
// It goes by their texts, since authorities differ in how they encode them.
type holder []attribute

// RecordNaming fixes the naming of each organisation whose authority tx sets or removes, unless
// that is fixed already. Accounts are permanent, so a name that has had an authority keeps the
// naming of 0.5.0, which its stored accounts have.
func RecordNaming(tx *kv.Tx) {
	written, _ := tx.WriteSet().Map(tables.OrgAuthoritiesTable)
	names := slices.Clone(written.Removes)
	for _, w := range written.Writes {
		names = append(names, w.Key)
	}
	for _, name := range names {
		_, existed := tx.Map(tables.OrgAuthoritiesTable).Before(name)
		exists := tx.Map(tables.OrgAuthoritiesTable).Has(name)
		switch {
		case tables.OrgNaming.Has(tx, string(name)):
		case existed:
			tables.OrgNaming.Put(tx, string(name), []byte(tables.NamingBySubject))
		case exists:
			tables.OrgNaming.Put(tx, string(name), []byte(tables.NamingByAlternativeName))
		}
	}
}

// UsesAlternativeNames reports whether alternative names tell apart those callers of an
// organisation that have a subject without a common name.
func UsesAlternativeNames(tx *kv.Tx, organisation string) bool {
	naming, _ := tx.Map(tables.OrgNamingTable).Get([]byte(organisation))
	return string(naming) == tables.NamingByAlternativeName
}

// findHolder returns the holder of a client's certificate. Under either naming, alternative names
// stand in for an empty subject, which 0.5.0 refused and so gave no account.
func findHolder(tx *kv.Tx, organisation string, cert *x509.Certificate) (holder, error) {
	h, size := subjectHolder(cert.Subject), len(cert.RawSubject)
	if len(h) == 0 || cert.Subject.CommonName == "" && UsesAlternativeNames(tx, organisation) {
		for _, name := range identifyingNames(cert) {
			h, size = append(h, name), size+len(name.kind)+len(name.value)
		}
	}
	if len(h) == 0 || size > maxSubjectBytes {
		return nil, fmt.Errorf("the certificate needs a subject or a subjectAltName that names its holder in at most %d bytes", maxSubjectBytes)
	}
	return h, nil
}

func subjectHolder(subject pkix.Name) (h holder) {
	for _, a := range subject.Names {
		h = append(h, attribute{a.Type.String(), fmt.Sprint(a.Value)})
	}
	return h
}

// identifyingNames returns the alternative names of a certificate, sorted. A SPIFFE ID stands
// alone, since it is the whole identity of a workload, whose host names may change.
func identifyingNames(cert *x509.Certificate) (names []attribute) {
	var encoded []asn1.RawValue
	_, _ = asn1.Unmarshal(findExtension(cert, oidAlternativeNames), &encoded) // it may be absent
	for _, name := range encoded {
		names = append(names, decodeAlternativeName(name))
	}
	isOther := func(a attribute) bool {
		return a.kind != "URI" || !strings.HasPrefix(a.value, "spiffe://")
	}
	if ids := slices.DeleteFunc(slices.Clone(names), isOther); len(ids) > 0 {
		names = ids
	}
	slices.SortFunc(names, func(a, b attribute) int {
		return strings.Compare(a.kind+":"+a.value, b.kind+":"+b.value)
	})
	return slices.Compact(names)
}

// decodeAlternativeName reads a GeneralName of RFC 5280. Package x509 has validated these four
// forms.
func decodeAlternativeName(name asn1.RawValue) attribute {
	const email, dns, uri, ip = 0x81, 0x82, 0x86, 0x87
	switch name.FullBytes[0] {
	case email:
		return attribute{"email", string(name.Bytes)}
	case dns:
		return attribute{"DNS", strings.ToLower(string(name.Bytes))}
	case uri:
		return attribute{"URI", string(name.Bytes)}
	case ip:
		address, _ := netip.AddrFromSlice(name.Bytes)
		return attribute{"IP", address.Unmap().String()}
	}
	return attribute{"other", hex.EncodeToString(name.FullBytes)}
}

// Account returns the account of the subject of a parsed certificate that has a common name.
func Account(organisation string, subject pkix.Name) string {
	return subjectHolder(subject).account(organisation)
}

func (h holder) account(organisation string) string {
	var netstrings []byte
	for _, a := range h {
		netstrings = fmt.Appendf(netstrings, "%d:%s,%d:%s,", len(a.kind), a.kind, len(a.value),
			a.value)
	}
	return fmt.Sprintf("org:%s:%x", organisation, sha256.Sum256(netstrings))
}

// attributeNames has the usual attributes of a subject, as OpenSSL names them.
var attributeNames = map[string]string{
	"2.5.4.3": "CN", "2.5.4.5": "serialNumber", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST",
	"2.5.4.10": "O", "2.5.4.11": "OU", "1.2.840.113549.1.9.1": "emailAddress",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

// valueEscaper leaves no separator in a value, so an application can split a subject at its commas.
var valueEscaper = strings.NewReplacer(`\`, `\5C`, `,`, `\2C`, `=`, `\3D`, `+`, `\2B`)

// format returns the attributes from the last to the first. Applications compare this text, so it
// must not change with the release of Go, as that of package pkix may.
func (h holder) format() string {
	var parts []string
	for _, a := range slices.Backward(h) {
		if short, known := attributeNames[a.kind]; known {
			a.kind = short
		}
		parts = append(parts, a.kind+"="+valueEscaper.Replace(a.value))
	}
	return strings.Join(parts, ",")
}
