package tables

import (
	"encoding/json"
	"errors"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
)

// ValueError: a row is not valid in its table. Member is the path in its JSON, as in "a.b", or ""
// for the whole row.
type ValueError struct{ Member, Problem string }

func (f *ValueError) Error() string {
	if f.Member == "" {
		return "the row " + f.Problem
	}
	return f.Member + " " + f.Problem
}

// ValidateRow reads a row as the service does when it needs it. It accepts every row of an unknown
// table, and of a table that may have any bytes.
func ValidateRow(table string, row []byte) error {
	t, known := Find(table)
	if !known || t.validate == nil {
		return nil
	}
	return translateJSONError(t.validate(row))
}

// translateJSONError translates a decoder's error from the terms of Go into those of JSON.
func translateJSONError(err error) error {
	var kind *json.UnmarshalTypeError
	if errors.As(err, &kind) {
		return &ValueError{
			Member: kind.Field, Problem: "has a value of the wrong kind or size (" +
				kind.Value + ")",
		}
	}
	return err
}

func decodeAs[V any](row []byte) error {
	var v V
	return jsondoc.Unmarshal(row, &v)
}

func decodeRuntimeOptions(row []byte) error {
	_, err := ParseRuntimeOptions(row)
	return err
}

func decodeCertificate(row []byte) error {
	_, err := keys.ParseCertPEM(row)
	return err
}
