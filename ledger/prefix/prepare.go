package prefix

import (
	"cmp"
	"slices"

	"concordat/ledger"
)

// Prepared is an entry after all work that does not depend on earlier entries. That is nearly all
// of the work, and several goroutines can share it.
type Prepared struct {
	checked VerifiedEntry // as far as it is known yet
	leaf    ledger.Digest
	secret  Secret // the one that opened it, nil if there was none
	opened  bool
	err     error
}

// Prepare parses an entry, checks its tag with the secret of its seqno, and computes its leaf.
// Prefix.VerifyPrepared reports its errors. Secrets are compared with ==: they are pointers.
func Prepare(raw []byte, secrets Secrets) *Prepared {
	a := parseEntry(raw)
	if a.checked.Entry != nil {
		a.openWith(lookupSecret(secrets, a.checked.Entry.Seqno))
	}
	return a
}

// Parsed returns the entry, or the reason why it cannot be read.
func (a *Prepared) Parsed() (*ledger.Entry, error) {
	if a.checked.Entry == nil {
		return nil, a.err
	}
	return a.checked.Entry, nil
}

// lookupSecret returns a nil interface when there is no secret, whatever an implementation returns
// beside false.
func lookupSecret(secrets Secrets, at ledger.Seqno) Secret {
	if secrets == nil {
		return nil
	}
	if secret, ok := secrets.At(at); ok {
		return secret
	}
	return nil
}

func parseEntry(raw []byte) *Prepared {
	a := &Prepared{}
	a.checked.Entry, a.err = ledger.ParseEntry(raw)
	return a
}

// openWith checks the tag, and joins the two parts of the write set. Without a secret there is only
// the public part.
func (a *Prepared) openWith(secret Secret) {
	c := &a.checked
	var private ledger.WriteSet
	a.opened, a.secret, a.err = true, secret, nil
	if secret != nil {
		if private, a.err = secret.Open(c.Entry); a.err != nil {
			return
		}
	}
	c.Writes = c.Entry.Public.Writes
	switch {
	case len(c.Writes) == 0:
		c.Writes = private // the usual case
	case len(private) > 0:
		c.Writes = append(slices.Clone(c.Writes), private...)
		slices.SortStableFunc(c.Writes, func(a, b ledger.MapWrites) int {
			return cmp.Compare(a.Name, b.Name)
		})
	}
	c.Signature, a.leaf = IsSignature(c.Entry), c.Entry.Leaf()
}
