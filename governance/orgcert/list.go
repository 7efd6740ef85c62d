package orgcert

// This file reads a certificate revocation list, and checks what RFC 5280 demands of it by itself.

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"concordat/governance/tables"
)

const (
	// maxListBytes bounds a list in DER. It leaves 104 bytes for each entry of a whole quota.
	maxListBytes = 10 << 20
	// MaxRequestBytes bounds a request: the largest list in PEM, with its signer's chain.
	MaxRequestBytes = 16 << 20
	// maxHeadBytes bounds all of a list but its entries, and each certificate beside it.
	maxHeadBytes   = 64 << 10
	maxListEntries = 2 * revocationQuota
	// maxListLead is how far the clock of an issuer may be ahead of a node's.
	maxListLead = 5 * time.Minute
	listLabel   = "X509 CRL"
)

// The reasons of entries that are not final.
const (
	reasonHold           = 6
	reasonRemoveFromList = 8
)

var (
	oidIssuerAltName     = asn1.ObjectIdentifier{2, 5, 29, 18}
	oidListNumber        = asn1.ObjectIdentifier{2, 5, 29, 20}
	oidReasonCode        = asn1.ObjectIdentifier{2, 5, 29, 21}
	oidInvalidityDate    = asn1.ObjectIdentifier{2, 5, 29, 24}
	oidDeltaIndicator    = asn1.ObjectIdentifier{2, 5, 29, 27}
	oidDistributionPoint = asn1.ObjectIdentifier{2, 5, 29, 28}
	oidCertificateIssuer = asn1.ObjectIdentifier{2, 5, 29, 29}

	knownListExtensions = []asn1.ObjectIdentifier{
		oidIssuerAltName, oidListNumber, oidDeltaIndicator, oidDistributionPoint,
	}
	knownEntryExtensions = []asn1.ObjectIdentifier{oidReasonCode, oidInvalidityDate}
)

var (
	errTooLarge = fmt.Errorf("a list has at most %d entries, in at most %d bytes of DER: partition it by distribution points",
		maxListEntries, maxListBytes)
	errIndirect = errors.New("the list is indirect: send a direct list of the issuer")
)

// list is a revocation list whose entries are parsed only once its signature is verified. Anybody
// may send one, and parsed entries take ten times their size.
type list struct {
	// RevocationList has no entries, but its raw fields are those of the whole list.
	*x509.RevocationList
	encodedEntries []byte
}

// parseRequest reads a list in PEM or DER, and the certificates of its signer's chain.
func parseRequest(request []byte) (*list, []*x509.Certificate, error) {
	if len(request) > MaxRequestBytes {
		return nil, nil, errTooLarge
	}
	lists, certs, err := splitRequest(request)
	switch {
	case err != nil:
		return nil, nil, err
	case len(lists) > 1:
		return nil, nil, errors.New("the request has several lists: send each by itself")
	case len(lists) == 0:
		return nil, nil, explainMalformed(errors.New("it has none in PEM or DER"))
	case len(lists[0]) > maxListBytes:
		return nil, nil, errTooLarge
	case slices.ContainsFunc(certs, func(der []byte) bool { return len(der) > maxHeadBytes }):
		return nil, nil, fmt.Errorf("a certificate beside the list has more than %d bytes", maxHeadBytes)
	}
	l, err := parseList(lists[0])
	if err != nil {
		return nil, nil, explainMalformed(err)
	}
	sent, err := parseChain(certs)
	return l, sent, err
}

// maxEarlierListBytes is how 0.5.0 bounded a list in DER.
const maxEarlierListBytes = 512 << 10

// parseEarlierRequest reads a request that a node of 0.5.0 has recorded. That release bounded only
// the whole list, so any part of it may be larger than parseRequest allows.
func parseEarlierRequest(request []byte) (*list, []*x509.Certificate, error) {
	lists, certs, err := splitRequest(request)
	if err != nil {
		return nil, nil, err
	}
	if len(lists) != 1 || len(lists[0]) > maxEarlierListBytes {
		return nil, nil, fmt.Errorf("a node of 0.5.0 records one list, of at most %d bytes", maxEarlierListBytes)
	}
	whole, err := x509.ParseRevocationList(lists[0])
	if err != nil {
		return nil, nil, explainMalformed(err)
	}
	sent, err := parseChain(certs)
	return &list{RevocationList: whole}, sent, err
}

func explainMalformed(err error) error {
	return fmt.Errorf("the body is no certificate revocation list of version 2 (%.200v): make one with `openssl ca -gencrl` and a crlnumber", err)
}

// splitRequest returns a list and certificates that follow it in DER, and then what is in PEM.
func splitRequest(request []byte) (lists, certs [][]byte, err error) {
	// A signed structure is longer than 127 bytes. No text begins with such a header.
	for len(request) > 1 && request[0] == 0x30 && request[1] > 0x80 && len(certs) <= maxChain {
		var element asn1.RawValue
		if request, err = asn1.Unmarshal(request, &element); err != nil {
			return nil, nil, explainMalformed(err)
		}
		if lists == nil {
			lists = append(lists, element.FullBytes)
		} else {
			certs = append(certs, element.FullBytes)
		}
	}
	begin := []byte("-----BEGIN ")
	if bytes.Count(request, begin) > 2*maxChain {
		return nil, nil, errTooLong
	}
	for _, text := range bytes.Split(request, begin)[1:] {
		switch block, _ := pem.Decode(slices.Concat(begin, text)); {
		case block == nil:
			return nil, nil, errors.New("a PEM block of the request is damaged: copy the files again")
		case block.Type == listLabel:
			lists = append(lists, block.Bytes)
		case strings.HasSuffix(block.Type, "CERTIFICATE"):
			certs = append(certs, block.Bytes)
		}
	}
	return lists, certs, nil
}

// parseList lets package x509 read a copy of a list without its entries.
func parseList(der []byte) (*list, error) {
	var outer struct{ Signed, Algorithm, Signature asn1.RawValue }
	rest, err := asn1.Unmarshal(der, &outer)
	if err != nil {
		return nil, err
	}
	// The version, the algorithm, the issuer and a date come before the sequence of entries.
	const firstFields, maxFields = 4, 7
	l, signed := new(list), outer.Signed
	var head []byte
	for i, fields := 0, signed.Bytes; i < maxFields && len(fields) > 0; i++ {
		var field asn1.RawValue
		if fields, err = asn1.Unmarshal(fields, &field); err != nil {
			return nil, err
		}
		if i >= firstFields && field.FullBytes[0] == 0x30 && l.encodedEntries == nil {
			l.encodedEntries = field.Bytes
		} else {
			head = append(head, field.FullBytes...)
		}
	}
	if len(der)-len(l.encodedEntries) > maxHeadBytes {
		return nil, fmt.Errorf("it has more than %d bytes beside its entries", maxHeadBytes)
	}
	outer.Signed = asn1.RawValue{Tag: signed.Tag, IsCompound: true, Bytes: head}
	emptied, _ := asn1.Marshal(outer) // these are raw values
	if l.RevocationList, err = x509.ParseRevocationList(emptied); err != nil {
		return nil, err
	}
	l.Raw, l.RawTBSRevocationList = der[:len(der)-len(rest)], signed.FullBytes
	return l, nil
}

// parseEntries returns the entries of a list whose signature is verified.
func (l *list) parseEntries() ([]x509.RevocationListEntry, error) {
	for count, rest := 0, l.encodedEntries; len(rest) > 0; count++ {
		var err error
		if rest, err = asn1.Unmarshal(rest, new(asn1.RawValue)); err != nil {
			return nil, explainMalformed(err)
		}
		if count == maxListEntries {
			return nil, errTooLarge
		}
	}
	whole, err := x509.ParseRevocationList(l.Raw)
	if err != nil {
		return nil, explainMalformed(err)
	}
	for _, entry := range whole.RevokedCertificateEntries {
		if entry.SerialNumber.BitLen() > maxSerialBits {
			return nil, errLongSerial
		}
		if err := checkCritical("an entry", entry.Extensions, knownEntryExtensions); err != nil {
			return nil, err
		}
	}
	return whole.RevokedCertificateEntries, nil
}

func checkCritical(owner string, extensions []pkix.Extension, known []asn1.ObjectIdentifier) error {
	for _, e := range extensions {
		if e.Critical && !slices.ContainsFunc(known, e.Id.Equal) {
			return fmt.Errorf("%s has the critical extension %.100s, which nodes cannot process: send a direct list without it", owner, e.Id)
		}
	}
	return nil
}

// checkDirect refuses a list that may be about other things than its signer's certificates.
func (l *list) checkDirect(entries []x509.RevocationListEntry) error {
	if err := checkCritical("the list", l.Extensions, knownListExtensions); err != nil {
		return err
	}
	for _, entry := range entries {
		if findIn(entry.Extensions, oidCertificateIssuer) != nil {
			return errIndirect
		}
	}
	const indirect, onlyAttributeCerts = 4, 5
	var fields []asn1.RawValue
	if point := findIn(l.Extensions, oidDistributionPoint); point != nil {
		if _, err := asn1.Unmarshal(point, &fields); err != nil {
			return explainMalformed(err)
		}
	}
	for _, field := range fields {
		switch {
		case bytes.Equal(field.Bytes, []byte{0}):
		case field.Tag == indirect:
			return errIndirect
		case field.Tag == onlyAttributeCerts:
			return errors.New("the list is about attribute certificates: send that of the callers' certificates")
		}
	}
	return nil
}

// checkCurrent refuses a list outside its dates. One from the future would supersede true ones.
func (l *list) checkCurrent(now time.Time) error {
	stamp := func(t time.Time) string { return t.UTC().Format(time.RFC3339) }
	switch {
	case !l.NextUpdate.IsZero() && now.Unix() > l.NextUpdate.Unix():
		return fmt.Errorf("the list expired at %s, and it is %s now: send the issuer's current one",
			stamp(l.NextUpdate), stamp(now))
	case l.ThisUpdate.Unix() > now.Add(maxListLead).Unix():
		return fmt.Errorf("the list is dated %s, and it is %s now: check the clocks of its issuer and the primary",
			stamp(l.ThisUpdate), stamp(now))
	}
	return nil
}

func (l *list) isDelta() bool { return findIn(l.Extensions, oidDeltaIndicator) != nil }

func (l *list) edition() *tables.ListEdition {
	e := &tables.ListEdition{ThisUpdate: l.ThisUpdate.Unix()}
	if l.Number != nil {
		e.Number = l.Number.String()
	}
	return e
}

// compareTo is positive if a list is later than another of its scope, or there is no other. Dates
// decide where numbers do not: some issuers write none.
func (l *list) compareTo(other *tables.ListEdition) int {
	if other == nil {
		return 1
	}
	byDate := cmp.Compare(l.ThisUpdate.Unix(), other.ThisUpdate)
	if number, ok := new(big.Int).SetString(other.Number, 10); ok && l.Number != nil {
		return cmp.Or(l.Number.Cmp(number), byDate)
	}
	return byDate
}

// attributeSET is a relative distinguished name. Package asn1 knows a set by this suffix.
type attributeSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// foldName returns a text that is equal for the names that section 7.1 of RFC 5280 matches: string
// types, case, compatible characters and runs of blanks do not count.
func foldName(der []byte) string {
	var name []attributeSET
	if _, err := asn1.Unmarshal(der, &name); err != nil {
		return string(der)
	}
	var folded [][]string
	for _, set := range name {
		var parts []string
		for _, a := range set {
			var text string
			if _, err := asn1.Unmarshal(a.Value.FullBytes, &text); err != nil {
				parts = append(parts, fmt.Sprintf("%s#%x", a.Type, a.Value.FullBytes))
				continue
			}
			words := strings.Fields(cases.Fold().String(norm.NFKC.String(text)))
			parts = append(parts, a.Type.String()+"="+strings.Join(words, " "))
		}
		folded = append(folded, slices.Sorted(slices.Values(parts)))
	}
	return fmt.Sprintf("%+q", folded)
}
