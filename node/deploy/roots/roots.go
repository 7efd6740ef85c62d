// Package roots has the certificates by which images and enclaves recognise servers of the public
// web. They are Mozilla's, in the version that go.mod pins, and never those of the builder.
package roots

import (
	"encoding/pem"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// PEM returns all roots as one file.
func PEM() (text []byte) {
	for c := range bundle.Roots() {
		text = append(text,
			pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate})...)
	}
	return text
}
