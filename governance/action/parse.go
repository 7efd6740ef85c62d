package action

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"concordat/ledger/base/jsondoc"
)

// Parse returns the value for a proposal from what people write: one text or several, since a field
// may be given more than once. For files it is their content, certificates and keys in PEM.
func (f *Field) Parse(words ...string) (any, error) {
	switch f.Kind {
	case Script:
		return strings.Join(words, "\n"), nil
	case List, HexList:
		return f.parseList(words), nil
	case Data, Numbers:
		return f.parseObject(words)
	}
	if len(words) != 1 {
		return nil, errors.New("it is given twice")
	}
	word := words[0]
	switch f.Kind {
	case Number:
		n, err := strconv.Atoi(word)
		if err != nil {
			return nil, errors.New("want " + f.expectedForm())
		}
		return n, nil
	case Period:
		return f.parsePeriod(strings.TrimSpace(word))
	case Switch:
		yes, err := strconv.ParseBool(word)
		if err != nil {
			return nil, errors.New("want " + f.expectedForm())
		}
		return yes, nil
	case Choice:
		for _, choice := range f.Choices {
			if strings.EqualFold(choice, word) {
				return choice, nil
			}
		}
		return nil, errors.New("want " + f.expectedForm())
	case Hex, ID:
		return PlainID(word), nil
	case Time:
		return f.parseTime(strings.TrimSpace(word))
	case KeySet, Application:
		return json.RawMessage(word), nil
	}
	return word, nil
}

func (f *Field) parseTime(word string) (any, error) {
	if start, end, ok := parseMonthOrDay(word); ok && f.IsBound() {
		if f.bound == atEnd {
			return end.Format(time.RFC3339), nil
		}
		return start.Format(time.RFC3339), nil
	}
	if _, err := time.Parse(time.DateOnly, word); err == nil {
		return word + "T00:00:00Z", nil // every service accepts this form
	}
	for _, form := range []string{time.RFC3339, "20060102150405Z"} { // the second one is CCF's
		if _, err := time.Parse(form, word); err == nil {
			return word, nil
		}
	}
	return nil, errors.New("want " + f.expectedForm())
}

// parseMonthOrDay returns the first second of a month or day in UTC, and the first one after it.
func parseMonthOrDay(word string) (start, end time.Time, ok bool) {
	if start, err := time.Parse("2006-01", word); err == nil {
		return start, start.AddDate(0, 1, 0), true
	}
	start, err := time.Parse(time.DateOnly, word)
	return start, start.AddDate(0, 0, 1), err == nil
}

// parseList reads texts with commas between them.
func (f *Field) parseList(words []string) []string {
	list := []string{}
	for _, word := range strings.Split(strings.Join(words, ","), ",") {
		if word = strings.TrimSpace(word); f.Kind == HexList {
			word = PlainID(word)
		}
		if word != "" {
			list = append(list, word)
		}
	}
	return list
}

// parseObject reads NAME=VALUE pairs, or one JSON object. The values of Data are texts, and may
// have commas in them.
func (f *Field) parseObject(words []string) (any, error) {
	if len(words) == 1 && strings.HasPrefix(strings.TrimSpace(words[0]), "{") {
		if _, err := jsondoc.Parse([]byte(words[0])); err != nil {
			return nil, fmt.Errorf("%q is not JSON: want %s", words[0], f.expectedForm())
		}
		return json.RawMessage(words[0]), nil
	}
	if f.Kind == Numbers {
		words = f.parseList(words)
	}
	object := map[string]any{}
	for _, word := range words {
		name, value, paired := strings.Cut(word, "=")
		if _, twice := object[name]; twice || !paired || name == "" {
			return nil, fmt.Errorf("%q: want %s, each name once", word, f.expectedForm())
		}
		if object[name] = value; f.Kind == Numbers {
			n, err := strconv.ParseUint(value, 10, 32)
			if err != nil {
				return nil, fmt.Errorf("%q: want %s", word, f.expectedForm())
			}
			object[name] = n
		}
	}
	return object, nil
}
