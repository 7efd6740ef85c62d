package scitt

import (
	"bytes"
	"testing"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

func TestCertificatesAreFormattedAsPEM(t *testing.T) {
	for size := range 200 {
		der := bytes.Repeat([]byte{0xfb, byte(size)}, size)[:size]
		fixture.Equal(t, formatCertificate(der), string(keys.CertPEM(der)), size)
	}
}
