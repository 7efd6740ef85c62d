package feed

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"concordat/tests/fixture"
)

func TestSpellingsOfARequestForEvents(t *testing.T) {
	r := httptest.NewRequest(http.MethodGet, "/feed?kind=app,governance&kind=service", nil)
	r.Header.Set("Authorization", "bearer token")
	fixture.Equal(t, string(bearerToken(r)), "token")
	fixture.SlicesEqual(t, fixture.Must(parseFeedRequest(r))(t).Kinds, []string{
		"app", "governance", "service",
	})
}

type recorderWithDeadline struct{ *httptest.ResponseRecorder }

func (recorderWithDeadline) SetWriteDeadline(time.Time) error { return nil }

func TestNoReaderFindsALineEndInTheFeed(t *testing.T) {
	w := recorderWithDeadline{httptest.NewRecorder()}
	line := `{"id":"2.7","value":"` + "\u0085\u2028id: 9.9\u2029" + `"}` + "\n"
	fixture.Must((&eventStream{w: w}).Write([]byte(line)))(t)
	fixture.Equal(t, w.Body.String(),
		"id: 2.7\ndata: "+`{"id":"2.7","value":"\u0085\u2028id: 9.9\u2029"}`+"\n\n")
}
