package client

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestAnUploadFollowsTheService(t *testing.T) {
	state := func(text string, received int) http.HandlerFunc {
		return respond(200, `{"state":"`+text+`","received":`+strconv.Itoa(received)+`,"reason":"odd"}`)
	}
	waiting, ready := state("waiting", 0), state("ready", 4096)
	for name, c := range map[string]struct {
		answers []http.HandlerFunc
		parts   string // offset and size of each
		fails   any
	}{
		"it is there": {[]http.HandlerFunc{ready}, "", nil},
		"it goes on": {[]http.HandlerFunc{
			state("receiving", 96), state("checking", 4096), state("copying", 4096), ready,
		}, "96+4000", nil},
		"smaller parts": {[]http.HandlerFunc{
			waiting, refusalBody(413, "RequestBodyTooLarge", ""), waiting, state("receiving", 2048), ready,
		}, "0+4096 0+2048 2048+2048", nil},
		"an election": {[]http.HandlerFunc{
			state("receiving", 96), refusalBody(409, "UploadOffsetMismatch", ""), waiting, ready,
		}, "96+4000 0+4096", nil},
		"an old refusal": {[]http.HandlerFunc{state("refused", 0), ready}, "0+4096", nil},
		"a refusal":      {[]http.HandlerFunc{waiting, state("refused", 0)}, "0+4096", ErrModelRefused},
		"a full disk": {[]http.HandlerFunc{
			waiting, refusalBody(507, "InsufficientStorage", "make room"),
		}, "0+4096", "make room"},
		"a short file": {[]http.HandlerFunc{waiting, state("receiving", 4096)}, "0+4096", "a larger one"},
		"nothing is kept": {
			[]http.HandlerFunc{waiting}, strings.TrimSpace(strings.Repeat("0+4096 ", maxUploadStarts)),
			"kept none",
		},
	} {
		s, parts := newTestService(t), make(chan string, 100)
		for i, next := range slices.Clone(c.answers) {
			c.answers[i] = func(w http.ResponseWriter, r *http.Request) {
				if n, _ := io.Copy(io.Discard, r.Body); r.Method == http.MethodPut {
					parts <- r.URL.Query().Get("offset") + "+" + strconv.FormatInt(n, 10)
				}
				next(w, r)
			}
		}
		url, _ := s.node(c.answers...)
		err := s.client(0, url).UploadModel(t.Context(), "m", "d", bytes.NewReader(make([]byte, 4096)), 4096)
		fixture.Fails(t, err, c.fails, name)
		var got []string
		for len(parts) > 0 {
			got = append(got, <-parts)
		}
		fixture.Equal(t, strings.Join(got, " "), c.parts, name)
	}
}
