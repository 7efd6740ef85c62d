package app

import (
	"cmp"
	"fmt"

	"concordat/ledger/padding"
)

// Padding has the sizes of a confidential application, as powers of two. Zero takes the default.
type Padding struct {
	// EntryBytes is the least size of the private part of a ledger entry: 4096 by default.
	EntryBytes int
	// ResponseBytes is the block to which responses are padded: 2048 by default.
	ResponseBytes int
}

// Confidential chooses the sizes with which the application hides its requests from the consortium
// itself, as "confidential" in app.json does. Without it the default sizes hold. Entries and
// responses are padded, answers wait for the commit, and the node logs nothing of a request. A
// caller who hangs up does not end the context of a handler that may write.
func (a *App) Confidential(p Padding) {
	a.padding = padding.Sizes{
		Entry:    cmp.Or(p.EntryBytes, padding.Default.Entry),
		Response: cmp.Or(p.ResponseBytes, padding.Default.Response),
	}
	if err := a.padding.Validate(); err != nil {
		a.errs = append(a.errs, err)
	}
}

// PaddedJSONOf is JSONOf, with blanks at the end up to a multiple of so many bytes. The length of
// such a row tells nothing of a value that fits. Each of the two codecs reads the other's rows.
func PaddedJSONOf[T any](bytes int) Codec[T] {
	plain := JSONOf[T]()
	return Codec[T]{Decode: plain.Decode, Encode: func(v T) ([]byte, error) {
		if bytes < 1 || bytes > padding.MaxRowBlock {
			return nil, fmt.Errorf("PaddedJSONOf needs 1 to %d bytes", padding.MaxRowBlock)
		}
		text, err := plain.Encode(v)
		return padding.JSON(text, bytes), err
	}}
}
