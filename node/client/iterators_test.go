package client

import (
	"crypto/tls"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"concordat/tests/fixture"
)

func TestPagesFollowTheRecipeOfTheManual(t *testing.T) {
	for last, want := range map[string]string{
		`{}`: "", `{"next":null}`: "", `{"next":7}`: "does not move", `{"next":{}}`: "neither a text",
	} {
		c := mockClient(t, func(r *http.Request) mockAttempt {
			return mockAttempt{Body: map[string]string{
				"after=0&of=x": `{"next":"a b&c"}`, "of=x&after=a%20b%26c": `{"next":7}`,
				"of=x&after=7": last,
			}[r.URL.RawQuery]}
		})
		var errs []error
		for _, err := range c.Pages(t.Context(), "/list?after=0&of=x") {
			errs = append(errs, err)
		}
		fixture.Equal(t, len(errs), 3, last)
		fixture.FailsOrNoError(t, errors.Join(errs...), want, last)
	}
}

func TestIteratorsRetryAndReportWhatPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := []mockAttempt{
			{Status: 500, Headers: map[string]string{"x-concordat-error-id": "a"}}, {Fail: "lost"},
			{Status: 429, Headers: map[string]string{"retry-after": "9"}},
			{Body: `{"cursor":"C","events":[{"cursor":"C","value":1}]}`},
		}
		sent, reported, began := 0, 0, time.Now()
		c := mockClient(t, func(*http.Request) mockAttempt {
			sent++
			return attempts[(sent-1)%len(attempts)]
		})
		c.failures.tell = func(error) { reported++ }
		for _, err := range c.Pages(t.Context(), "/list") {
			fixture.Check(t, err)
		}
		for _, err := range c.Events(t.Context(), "/app/events", "") {
			fixture.Check(t, err)
			break
		}
		fixture.Equal(t, reported, 6)
		fixture.Equal(t, time.Since(began).Truncate(time.Second), 18*time.Second)
	})
}

type untrustedNodes struct{}

func (untrustedNodes) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, &tls.CertificateVerificationError{Err: errors.New("unknown authority")}
}

func TestEventsEndAtWhatLasts(t *testing.T) {
	for want, nodes := range map[string]http.RoundTripper{
		"unknown authority": untrustedNodes{},
		"answered 500": mockNodes(func(*http.Request) mockAttempt {
			return mockAttempt{Status: 500, Headers: map[string]string{"x-concordat-error-id": "a"}}
		}),
	} {
		synctest.Test(t, func(t *testing.T) {
			c, began := mockClient(t, nil), time.Now()
			c.http.Transport = nodes
			for _, err := range c.Events(t.Context(), "/app/events", "") {
				fixture.Fails(t, err, want)
			}
			fixture.Equal(t, time.Since(began), maxHopelessCalls*callTimeout)
		})
	}
}

func TestACauseIsLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l failureLog
		fixture.SlicesEqual(t, []bool{l.isNew("a"), l.isNew("a"), l.isNew("b")}, []bool{true, false, true})
		time.Sleep(warningInterval)
		fixture.Equal(t, l.isNew("a"), true)
		fixture.Equal(t, len(l.warned), 1)
	})
}
