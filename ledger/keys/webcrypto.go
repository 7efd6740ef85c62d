//go:build !js

package keys

import (
	"crypto"
	"crypto/ecdsa"
)

// inBrowser: see webcrypto_js.go.
const inBrowser = false

func browserAccepts(*ecdsa.PublicKey, crypto.Hash, []byte, []byte) bool { return false }
