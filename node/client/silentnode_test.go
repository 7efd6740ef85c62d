package client

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"concordat/tests/fixture"
)

// halfDead gives no connection to a.invalid.
type halfDead struct{ thinLink }

func (l *halfDead) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host == "a.invalid" {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return l.thinLink.RoundTrip(r)
}

func TestASilentNodeIsPassedOverSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, began := clientOver(t, &halfDead{}, Options{}), time.Now()
		_, err := c.Do(t.Context(), "POST", "/gov/x", nil, []byte{1})
		fixture.Equal(t, err != nil && time.Since(began) >= silenceTimeout, true,
			"the only node", err)

		fixture.Check(t, c.parseAndAddURL("https://b.invalid"))
		began = time.Now()
		fixture.Must(c.Do(t.Context(), "POST", "/gov/x", nil, []byte{1}))(t)
		fixture.Equal(t, time.Since(began).Round(time.Second), connectTimeout)
	})
}
