package azure

// The parsers behind signatures, which a fuzzer would not get past.
var (
	QuoteKey     = (*Paravisor).quoteKey
	CheckMessage = (*Quote).checkMessage
)
