package jwtkeys

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sort"
	"strings"

	"concordat/ledger/base/jsondoc"
)

// MaxKeys bounds the keys of one set, so that the transaction of a proposal has a bounded size.
const MaxKeys = 1024

// maxConstraint bounds the issuer that a key is bound to, in bytes. Issuers that share a kid share
// its row, and none may fill it.
const maxConstraint = 2048

var errConstraint = fmt.Errorf("is bound to an issuer whose name is over the limit of %d bytes",
	maxConstraint)

// Change is one row to write; a nil Value deletes the row.
type Change struct {
	Table string
	Key   string
	Value []byte
}

// Import returns the changes that store jwks (JSON text {"keys":[…]}) for issuer. The set replaces
// the issuer's keys. Its entries under the set's kids are written, and its entries under other kids
// are removed. Entries of other issuers stay, and unchanged rows are not written. Any bad key fails
// the whole set. Changes are ordered by the bytes of the kid.
func Import(issuer string, jwks []byte, t Tables) ([]Change, error) {
	wanted, err := parseSet(issuer, jwks)
	if err != nil {
		return nil, fmt.Errorf("jwks of issuer %s: %w", issuer, err)
	}
	changes, err := dropIssuer(issuer, t, func(kid string) bool {
		_, keep := wanted[kid]
		return keep
	})
	if err != nil {
		return nil, err
	}
	for kid, entry := range wanted {
		row, _ := t.Get(KeysTable, kid)
		value, changed, err := upsertEntry(row, entry)
		if err != nil {
			return nil, fmt.Errorf("jwt signing key %q: %w", kid, err)
		}
		if changed {
			changes = append(changes, Change{Table: KeysTable, Key: kid, Value: value})
		}
	}
	sortChanges(changes)
	return changes, nil
}

// Remove returns the changes that remove all keys of issuer, in every layout.
func Remove(issuer string, t Tables) ([]Change, error) {
	changes, err := dropIssuer(issuer, t, func(string) bool { return false })
	if err != nil {
		return nil, err
	}
	t.ForEach(LegacyKeyIssuersTable, func(kid string, value []byte) bool {
		if string(value) != issuer {
			return true
		}
		changes = append(changes, Change{Table: LegacyKeyIssuersTable, Key: kid})
		for _, table := range []string{LegacyKeyTable, LegacyKeyTablePlural} {
			if _, ok := t.Get(table, kid); ok {
				changes = append(changes, Change{Table: table, Key: kid})
			}
		}
		return true
	})
	certs, err := dropCertificates(issuer, t)
	if err != nil {
		return nil, err
	}
	changes = append(changes, certs...)
	sortChanges(changes)
	return changes, nil
}

// WithIssuer adds an issuer to each key of a set that names none: the one in the issuer's own
// metadata (OpenID Connect Discovery 1.0, section 3). Import then binds the key to it. Malformed
// sets and keys stay unchanged, for Import to refuse. A result that would grow without bounds is
// refused here.
func WithIssuer(jwks []byte, issuer string) ([]byte, error) {
	if len(issuer) > maxConstraint {
		return nil, errConstraint
	}
	doc, err := jsondoc.Parse(jwks)
	if err != nil {
		return nil, fmt.Errorf("is not valid JSON: %w", err)
	}
	if len(doc.Get("keys").Items()) > MaxKeys {
		return nil, fmt.Errorf("has more than %d keys", MaxKeys)
	}
	members := slices.Clone(doc.Members())
	for i, m := range members {
		if m.Name == "keys" {
			members[i].Value = bindKeys(m.Value, issuer)
		}
	}
	if doc.Kind() != jsondoc.Object {
		return jwks, nil
	}
	return jsondoc.NewObject(members...).Append(nil), nil
}

func bindKeys(keys jsondoc.Value, issuer string) jsondoc.Value {
	if keys.Kind() != jsondoc.Array {
		return keys
	}
	items := slices.Clone(keys.Items())
	for i, key := range items {
		if key.Kind() != jsondoc.Object || !key.Get("issuer").IsNull() {
			continue
		}
		unbound := slices.DeleteFunc(slices.Clone(key.Members()), func(m jsondoc.Member) bool {
			return m.Name == "issuer"
		})
		items[i] = jsondoc.NewObject(append(unbound,
			jsondoc.Member{Name: "issuer", Value: jsondoc.NewString(issuer)})...)
	}
	return jsondoc.NewArray(items...)
}

func sortChanges(c []Change) {
	sort.Slice(c, func(i, j int) bool {
		if c[i].Table != c[j].Table {
			return c[i].Table < c[j].Table
		}
		return c[i].Key < c[j].Key
	})
}

// keySet is a JSON Web Key Set; unknown members are ignored.
type keySet struct {
	Keys []json.RawMessage `json:"keys"`
}

func parseSet(issuer string, jwks []byte) (map[string]Entry, error) {
	if len(jwks) > MaxRowBytes {
		return nil, fmt.Errorf("set of %d bytes is over the limit of %d", len(jwks), MaxRowBytes)
	}
	var s keySet
	if err := jsondoc.Unmarshal(jwks, &s); err != nil {
		return nil, err
	}
	if len(s.Keys) == 0 {
		return nil, errors.New("no keys")
	}
	if len(s.Keys) > MaxKeys {
		return nil, fmt.Errorf("%d keys are over the limit of %d", len(s.Keys), MaxKeys)
	}
	wanted := make(map[string]Entry, len(s.Keys))
	for i, raw := range s.Keys {
		kid, entry, err := parseSetKey(issuer, raw)
		if err != nil {
			return nil, fmt.Errorf("key %d: %w", i, err)
		}
		if _, twice := wanted[kid]; !twice { // some providers repeat a kid: the first key counts
			wanted[kid] = entry
		}
	}
	return wanted, nil
}

// parseKey reads a key that has a kid, and encodes it for the tables.
func parseKey(raw []byte) (k webKey, spki []byte, err error) {
	if err := jsondoc.Unmarshal(raw, &k); err != nil {
		return k, nil, err
	}
	if k.KID == nil {
		return k, nil, errors.New("no kid")
	}
	if spki, err = k.marshalSPKI(); err != nil {
		err = fmt.Errorf("kid %q: %w", *k.KID, err)
	}
	return k, spki, err
}

func parseSetKey(issuer string, raw []byte) (string, Entry, error) {
	k, spki, err := parseKey(raw)
	if err != nil {
		return "", Entry{}, err
	}
	if k.Issuer != nil && len(*k.Issuer) > maxConstraint {
		return "", Entry{}, fmt.Errorf("kid %q: %w", *k.KID, errConstraint)
	}
	if k.Issuer != nil && !isAllowedConstraint(issuer, *k.Issuer) {
		return "", Entry{}, fmt.Errorf("kid %q: issuer constraint %q does not cover issuer %q",
			*k.KID, *k.Issuer, issuer)
	}
	return *k.KID, Entry{Constraint: k.Issuer, Issuer: issuer, PublicKey: spki}, nil
}

// isAllowedConstraint reports whether keys of issuer may be bound to constraint: the same host, or
// a parent domain of it. Otherwise one issuer could vouch for the tokens of another.
func isAllowedConstraint(issuer, constraint string) bool {
	bound, ok := Host(constraint)
	if !ok {
		return false
	}
	host, ok := Host(issuer)
	return ok && (host == bound || strings.HasSuffix(host, "."+bound))
}

// Host returns the host of an issuer or constraint URL, without port. It accepts braces, as in
// Entra's "{tenantid}" paths. It returns false without a host.
func Host(raw string) (string, bool) {
	u, err := url.Parse(raw)
	if err != nil || u.Scheme == "" || u.Hostname() == "" {
		return "", false
	}
	return u.Hostname(), true
}

// upsertEntry replaces its issuer's old entry in a row, or appends the new one.
func upsertEntry(row []byte, entry Entry) (value []byte, changed bool, err error) {
	var entries []Entry
	if row != nil {
		if entries, err = ParseEntries(row); err != nil {
			return nil, false, err
		}
	}
	at := len(entries)
	for i, e := range entries {
		if e.Issuer == entry.Issuer {
			at = i
			break
		}
	}
	switch {
	case at == len(entries):
		entries = append(entries, entry)
	case entries[at].equal(entry):
		return nil, false, nil
	default:
		entries[at] = entry
	}
	value, err = MarshalEntries(entries)
	return value, true, err
}

// dropIssuer removes the issuer's entries from rows whose kid is not kept.
func dropIssuer(issuer string, t Tables, keep func(kid string) bool) ([]Change, error) {
	var changes []Change
	var failed error
	t.ForEach(KeysTable, func(kid string, row []byte) bool {
		if keep(kid) {
			return true
		}
		entries, err := ParseEntries(row)
		if err != nil {
			failed = fmt.Errorf("jwt signing key %q: %w", kid, err)
			return false
		}
		left := make([]Entry, 0, len(entries))
		for _, e := range entries {
			if e.Issuer != issuer {
				left = append(left, e)
			}
		}
		if len(left) == len(entries) {
			return true
		}
		var value []byte
		if len(left) > 0 {
			value, failed = MarshalEntries(left)
		}
		changes = append(changes, Change{Table: KeysTable, Key: kid, Value: value})
		return failed == nil
	})
	return changes, failed
}

// dropCertificates does the same as dropIssuer for the layout of certificates. The remaining
// entries are written back member by member, so nothing of them is lost.
func dropCertificates(issuer string, t Tables) ([]Change, error) {
	var changes []Change
	var failed error
	t.ForEach(CertificatesTable, func(kid string, row []byte) bool {
		var entries []map[string]any
		if failed = json.Unmarshal(row, &entries); failed != nil {
			failed = fmt.Errorf("jwt signing key %q: %w", kid, failed)
			return false
		}
		left := make([]map[string]any, 0, len(entries))
		for _, e := range entries {
			if e["issuer"] != issuer {
				left = append(left, e)
			}
		}
		if len(left) == len(entries) {
			return true
		}
		var value []byte
		if len(left) > 0 {
			value, failed = jsondoc.MarshalInOrder(left)
		}
		changes = append(changes, Change{Table: CertificatesTable, Key: kid, Value: value})
		return failed == nil
	})
	return changes, failed
}
