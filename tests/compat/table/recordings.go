package table

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
)

// FromRecordings makes the table from the folder with the recordings.
func FromRecordings(dir string) (*Table, error) {
	t := &Table{Note: "All keys in here were made for tests. Everybody knows them, and they protect nothing.", Excluded: map[string]int{}}
	transcripts, err := fromTranscripts(filepath.Join(dir, "http-transcripts"), t.Excluded)
	if err != nil {
		return nil, err
	}
	probes, err := fromProbes(filepath.Join(dir, "js-probes"), t.Excluded)
	t.Scenarios = []*Scenario{transcripts, probes}
	return t, err
}

func readJSON(v any, path ...string) error {
	b, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}

// recordedBody is a text or bytes, as in the recordings.
type recordedBody struct {
	UTF8, Text *string
	B64        []byte
	Repeat     *struct {
		Text  string
		Count int
	}
	Truncated any    `json:"truncated_from"`
	Stripped  string // of a signed request, which is signed again anyway
}

func (b *recordedBody) toText() (*Text, error) {
	switch {
	case b == nil:
		return nil, nil
	case b.Repeat != nil:
		return &Text{Text: b.Repeat.Text, Times: b.Repeat.Count}, nil
	case b.UTF8 != nil:
		return &Text{Text: *b.UTF8}, nil
	case b.Text != nil:
		return &Text{Text: *b.Text}, nil
	case b.B64 != nil:
		return &Text{Bytes: b.B64}, nil
	}
	return nil, errors.New("a body of an unknown form")
}

// normalizeRecorded returns the recorded response in the same form as a node's response.
func normalizeRecorded(status int, headers [][2]string, b *recordedBody) (*Response, error) {
	h := http.Header{}
	for _, kv := range headers {
		h.Add(kv[0], kv[1])
	}
	if b == nil || b.Truncated != nil {
		a := Normalize(status, h, nil)
		if b != nil {
			a.Body = "bytes"
		}
		return a, nil
	}
	text, err := b.toText()
	if err != nil {
		return nil, err
	}
	a := Normalize(status, h, text.Content())
	if strings.HasPrefix(text.Text, "{{CCF_GOV_API_DOCUMENT") {
		a.Body = "openapi"
	}
	return a, nil
}

// decodeHeaderValues returns those of a recorded header, which may occur more than once.
func decodeHeaderValues(raw json.RawMessage) ([]string, error) {
	var one string
	if json.Unmarshal(raw, &one) == nil {
		return []string{one}, nil
	}
	var list []string
	if json.Unmarshal(raw, &list) == nil {
		return list, nil
	}
	var b recordedBody
	if err := json.Unmarshal(raw, &b); err != nil {
		return nil, err
	}
	t, err := b.toText()
	if err != nil {
		return nil, fmt.Errorf("a header: %w", err)
	}
	return []string{string(t.Content())}, nil
}

func walkFiles(dir fs.FS, visit func(name string, text []byte)) error {
	return fs.WalkDir(dir, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		b, err := fs.ReadFile(dir, name)
		visit(name, b)
		return err
	})
}
