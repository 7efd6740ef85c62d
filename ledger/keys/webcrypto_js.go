package keys

import (
	"crypto"
	"crypto/ecdsa"
	"syscall/js"

	"concordat/ledger/base/sha"
)

// inBrowser: signatures go to WebCrypto first, which is many times as fast as WebAssembly.
const inBrowser = true

var (
	// importedKeys has WebCrypto's keys by their uncompressed point, whose length identifies the
	// curve.
	importedKeys Memo[js.Value]
	// acceptedSignatures saves the second verification of a member's request: an audit and a
	// history of governance both check it.
	acceptedSignatures SignatureCache
)

// browserAccepts reports whether WebCrypto finds a P1363 signature over a message valid. False is
// no verdict: pages without https have no WebCrypto, and a browser may lack a curve. So the caller
// then verifies in Go. It waits for the event loop, so it must not run in a call from JavaScript.
func browserAccepts(pub *ecdsa.PublicKey, hash crypto.Hash, message, sig []byte) bool {
	subtle := js.Global().Get("crypto").Get("subtle")
	if !subtle.Truthy() || pub == nil {
		return false
	}
	point, err := pub.Bytes()
	if err != nil || len(sig) != 2*coordinateSize(pub.Curve) {
		return false
	}
	sum := sha.Sum256(message)
	return acceptedSignatures.VerifyOnce(CacheKey(point, []byte(hash.String()), sum[:], sig),
		func() error {
			how := js.ValueOf(map[string]any{
				"name": "ECDSA", "namedCurve": pub.Curve.Params().Name, "hash": hash.String(),
			})
			key, known := importedKeys.Get(point)
			if !known {
				key = awaitPromise(subtle.Call("importKey", "raw", toUint8Array(point), how, false,
					[]any{"verify"}))
				importedKeys.Put(point, key)
			}
			if !key.Truthy() ||
				!awaitPromise(subtle.Call("verify", how, key, toUint8Array(sig),
					toUint8Array(message))).Truthy() {
				return ErrSignature
			}
			return nil
		}) == nil
}

// awaitPromise returns the value of a promise, undefined if it is rejected.
func awaitPromise(promise js.Value) js.Value {
	value := make(chan js.Value, 1)
	fulfilled := js.FuncOf(func(_ js.Value, args []js.Value) any { value <- args[0]; return nil })
	defer fulfilled.Release()
	rejected := js.FuncOf(func(js.Value, []js.Value) any { value <- js.Undefined(); return nil })
	defer rejected.Release()
	promise.Call("then", fulfilled, rejected)
	return <-value
}

func toUint8Array(b []byte) js.Value {
	a := js.Global().Get("Uint8Array").New(len(b))
	js.CopyBytesToJS(a, b)
	return a
}
