package jwtkeys

import (
	"fmt"
	"slices"

	"concordat/ledger/base/jsondoc"
)

// FilterUsable returns the keys of a published set that can verify tokens here, and the reasons why
// it skips the others. Issuers publish keys of new kinds, and keys for encryption, beside those
// that sign (RFC 7517, sections 4.2, 4.3 and 5). A set without any usable key is an error. A
// malformed set stays unchanged, for Import to refuse.
func FilterUsable(jwks []byte) (usable []byte, skipped []string, err error) {
	if len(jwks) > MaxRowBytes {
		return jwks, nil, nil
	}
	doc, err := jsondoc.Parse(jwks)
	if err != nil || doc.Kind() != jsondoc.Object {
		return jwks, nil, nil
	}
	keys := doc.Get("keys").Items()
	if len(keys) == 0 || len(keys) > MaxKeys {
		return jwks, nil, nil
	}
	kept := make([]jsondoc.Value, 0, len(keys))
	for i, key := range keys {
		if err := checkUsable(key); err != nil {
			skipped = append(skipped, fmt.Sprintf("key %d: %v", i, err))
		} else {
			kept = append(kept, key)
		}
	}
	switch len(kept) {
	case len(keys):
		return jwks, nil, nil
	case 0:
		return nil, skipped, fmt.Errorf("no key can verify tokens: %s", skipped[0])
	}
	return jsondoc.NewObject(jsondoc.Member{Name: "keys", Value: jsondoc.NewArray(kept...)}).
			Append(nil),
		skipped, nil
}

// checkUsable returns the reason why a key cannot verify tokens, nil if it can.
func checkUsable(key jsondoc.Value) error {
	_, _, err := parseKey(key.Append(nil))
	if err != nil {
		return err
	}
	fault := func(format string, args ...any) error {
		kid, _ := key.Get("kid").Str()
		return fmt.Errorf("kid %q: "+format, append([]any{kid}, args...)...)
	}
	if kty, ok := key.Get("kty").Str(); ok && kty != "RSA" && kty != "EC" {
		return fault("keys of type %q are not known here", kty)
	}
	if use := key.Get("use"); !use.IsNull() {
		if s, _ := use.Str(); s != "sig" {
			return fault("its use is not sig")
		}
	}
	verifies := func(v jsondoc.Value) bool { s, _ := v.Str(); return s == "verify" }
	if ops := key.Get("key_ops"); !ops.IsNull() && !slices.ContainsFunc(ops.Items(), verifies) {
		return fault("its key_ops lack verify")
	}
	return nil
}
