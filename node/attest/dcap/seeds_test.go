package dcap

import (
	"testing"

	"concordat/tests/fixture"
)

// Mint returns a quote of a synthetic processor and its collateral. The external tests set it,
// because tests/processor imports this package.
var Mint func(testing.TB, TEE) (quote []byte, set *Collateral)

// mintedChain returns the certificates of such a quote.
func mintedChain(t testing.TB, quote []byte) []byte {
	return fixture.Must(ParseQuote(quote))(t).Chain
}
