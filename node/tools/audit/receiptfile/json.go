package receiptfile

import (
	"bytes"
	"cmp"
	"encoding/json"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/textfile"
	"concordat/ledger/receipt"
)

// parseJSON reads a JSON receipt, or a response whose member "receipt" has one of either form.
func parseJSON(text, saved []byte) (*File, error) {
	text = cutTensors(text)
	doc, err := jsondoc.Parse(text)
	if err != nil {
		_, cause := textfile.DecodeJSON(text)
		return nil, malformedf("as JSON it fails at %v", cmp.Or(cause, err))
	}
	if countTokens(text) != countTokens(doc.Append(nil)) { // doc keeps only the last of each name
		return nil, malformedf("a name occurs twice in one object, and only one value can be verified")
	}
	inner, signed := doc.Get("receipt"), !doc.Get("signature").IsNull()
	code, failed := doc.Get("error").Get("code").Str()
	f := &File{
		Receipt: text, envelope: doc, saved: saved,
		isNested: inner.Kind() == jsondoc.Object && (!signed || doc.Get("cert").IsNull()),
	}
	switch {
	case signed && !doc.Get("cert").IsNull(): // the receipt itself
	case inner.Kind() == jsondoc.String:
		return parseCOSEMember(doc)
	case inner.Kind() == jsondoc.Object && (signed || len(text) > receipt.MaxReceipt):
		f.Receipt = inner.Append(nil) // receipt.Parse would refuse what is around it
	case inner.IsNull() && failed:
		return nil, malformedf("it is the service's error %.64q: fetch the receipt again", code)
	}
	if _, err := receipt.Parse(f.Receipt); err != nil {
		return nil, err
	}
	return f, nil
}

func countTokens(text []byte) (n int) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	for _, err := d.Token(); err == nil; _, err = d.Token() {
		n++
	}
	return n
}

func parseCOSEMember(doc jsondoc.Value) (*File, error) {
	text, _ := doc.Get("receipt").Str()
	message, err := decodeBase64(text)
	if err != nil || !isCOSE(message) {
		return nil, malformedf(`its member "receipt" is not COSE in base64: look for the header %s`,
			receiptHeader)
	}
	f, err := parseCOSE(message)
	if err != nil {
		return nil, err
	}
	f.envelope, f.isNested = doc, true
	return f, nil
}

// cutTensors returns the JSON of a model's answer that binary data follows. It returns any other
// text whole, so that a second receipt in a file is an error.
func cutTensors(text []byte) []byte {
	var answer struct {
		Outputs []struct {
			Parameters struct {
				Size uint32 `json:"binary_data_size"`
			}
		}
	}
	d := json.NewDecoder(bytes.NewReader(text))
	if d.Decode(&answer) != nil {
		return text
	}
	end := d.InputOffset()
	for _, output := range answer.Outputs {
		end += int64(output.Parameters.Size)
	}
	if end < int64(len(text)) {
		return text
	}
	return text[:d.InputOffset()]
}
