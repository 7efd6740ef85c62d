package audit

import (
	"bytes"
	"slices"

	"concordat/ledger/base/jsondoc"
)

// This file distinguishes a value that is only encoded in another way from one that breaks its
// format.

// reportUnusualEncoding adds an Odd finding for bytes that no known release writes, and that no
// signature and no rule of the format contradicts.
func (c *checker) reportUnusualEncoding(what string) {
	c.reportOddOnce(Form,
		what+" is not written as known releases write it, which is no fault by itself")
}

// The JSON members of a node's signature. Those that are not required are optional.
var (
	requiredSignatureFields = []string{"node", "root", "seqno", "sig", "view"}
	knownSignatureFields    = append([]string{
		"cert", "commit_seqno", "commit_view", "hashed_nonce",
	},
		requiredSignatureFields...)
)

// isEquivalentSignatureRow reports whether a row means the same to every parser as its usual
// encoding. Order, blanks, further members and absent optional ones do not matter. A name that
// differs from a known one in a single byte is damage.
func isEquivalentSignatureRow(row, usual []byte) bool {
	got, err := jsondoc.Parse(row)
	want, _ := jsondoc.Parse(usual) // just written
	if err != nil || slices.ContainsFunc(requiredSignatureFields, func(name string) bool {
		return got.Get(name).IsNull()
	}) {
		return false
	}
	return !slices.ContainsFunc(got.Members(), func(m jsondoc.Member) bool {
		if value, known := want.Lookup(m.Name); known {
			return !bytes.Equal(value.Append(nil), m.Value.Append(nil))
		}
		return slices.ContainsFunc(knownSignatureFields, func(name string) bool {
			return differsInOneByte(name, m.Name)
		})
	})
}

func differsInOneByte(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	differ := 0
	for i := range len(a) {
		if a[i] != b[i] {
			differ++
		}
	}
	return differ == 1
}
