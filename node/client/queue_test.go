package client

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger/cose"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// hang holds a request until it is cancelled.
func hang(r *http.Request) mockAttempt {
	<-r.Context().Done()
	return mockAttempt{Fail: "lost"}
}

func TestAQueueThatMovesNeverTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running, readers atomic.Int32
		c := mockClient(t, func(r *http.Request) mockAttempt {
			if r.Method == http.MethodGet {
				readers.Add(1)
				return hang(r)
			}
			defer running.Add(-1)
			fixture.Equal(t, running.Add(1) <= defaultMaxCalls, true)
			time.Sleep(4 * time.Second)
			return mockAttempt{Status: 200}
		})
		var calls, waiting sync.WaitGroup
		for range 2 * defaultMaxCalls {
			waiting.Go(func() {
				for _, err := range c.Events(t.Context(), "/app/events", "") {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		fixture.Equal(t, readers.Load(), 2*defaultMaxCalls)
		began := time.Now()
		for range 20 * defaultMaxCalls {
			calls.Go(func() {
				fixture.Check(t, fixture.Err(c.Submit(t.Context(), "POST", "/pay", 1)))
			})
		}
		calls.Wait()
		fixture.Equal(t, time.Since(began), 80*time.Second)
		c.Close()
		waiting.Wait()
	})
}

func TestAnOutageEndsQueuedCallsAfterAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := mockClient(t, func(*http.Request) mockAttempt { return mockAttempt{Fail: "connect"} })
		began := time.Now()
		var calls sync.WaitGroup
		for range 3 * defaultMaxCalls {
			calls.Go(func() {
				fixture.Fails(t, fixture.Err(c.Submit(t.Context(), "POST", "/pay", 1)), ErrNotRun)
			})
		}
		calls.Wait()
		fixture.Equal(t, time.Since(began), callTimeout)
	})
}

func TestCloseEndsRunningAndQueuedCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := mockClient(t, hang)
		c.queue = newCallQueue(1)
		notYetRead := c.Events(t.Context(), "/app/events", "")
		var calls sync.WaitGroup
		for _, want := range []error{ErrUnknown, ErrNotRun} {
			calls.Go(func() {
				_, err := c.Submit(t.Context(), "POST", "/pay", 1)
				fixture.Equal(t, errors.Is(err, want) && errors.Is(err, ErrClosed), true, err)
			})
			synctest.Wait()
		}
		began := time.Now()
		c.Close()
		calls.Wait()
		for _, err := range notYetRead {
			t.Error(err)
		}
		fixture.Equal(t, time.Since(began), 0)
		c.http.Transport = mockNodes(func(*http.Request) mockAttempt {
			return mockAttempt{Status: 200}
		})
		fixture.Must(c.Read(t.Context(), "/app/again"))(t)
	})
}

// The calls that Close ends first hand their slots on, while the others are still being cancelled.
func TestCloseSendsNoQueuedCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent atomic.Int32
		c := mockClient(t, func(r *http.Request) mockAttempt {
			sent.Add(1)
			return hang(r)
		})
		var calls sync.WaitGroup
		for range 10 * defaultMaxCalls {
			calls.Go(func() {
				fixture.Fails(t, fixture.Err(c.Submit(t.Context(), "POST", "/pay", 1)), ErrClosed)
			})
		}
		synctest.Wait()
		c.Close()
		calls.Wait()
		fixture.Equal(t, sent.Load(), defaultMaxCalls)
	})
}

func TestCloseEndsTheCallsOfClientsForOneNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := mockClient(t, hang)
		url := (*c.urls.Load())[0]
		first, second := c.At(url), c.At(url)
		ended := make(chan *Client, 3)
		for _, caller := range []*Client{c, first, second} {
			go func() {
				_, err := caller.Read(t.Context(), "/app/slow")
				fixture.Equal(t, errors.Is(err, ErrClosed), true, err)
				ended <- caller
			}()
		}
		synctest.Wait()
		first.Close()
		synctest.Wait()
		fixture.Equal(t, len(ended), 1, "such a client ends only its own calls")
		fixture.Equal(t, <-ended == first, true)
		c.Close()
		synctest.Wait()
		fixture.Equal(t, len(ended), 2)
	})
}

// A program repeats a write with what its last error has. Without the key that would be a new one.
func TestACallThatEndsInTheQueueKeepsKeyAndBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := mockClient(t, hang)
		c.queue = newCallQueue(1)
		user := pki.Host(t, "user", nil)
		c.caller.signer = fixture.Must(NewMember(user.PEM, fixture.Must(user.Key.PEM())(t)))(t)
		submit := func(want error, body any, options ...CallOption) *CallError {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := c.Submit(ctx, "POST", "/pay", body, options...)
			fixture.Fails(t, err, want)
			failed, _ := errors.AsType[*CallError](err)
			return failed
		}
		lost := submit(ErrUnknown, 1)
		c.queue.slots <- struct{}{}
		repeat := submit(ErrNotRun, lost.Body, WithKey(lost.Key),
			WithHeader("Content-Type", coseType))
		fixture.Equal(t, repeat.Key, lost.Key)
		fixture.SlicesEqual(t, repeat.Body, lost.Body)

		first := submit(ErrNotRun, 2)
		fixture.Equal(t, first.Key != "", true)
		fixture.Equal(t, string(fixture.Must(cose.ParseUser(first.Body))(t).Payload), "2")
	})
}

func TestACancelledCallCountsAgainstItsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := mockClient(t, func(r *http.Request) mockAttempt {
			if r.URL.Host == "a.invalid" {
				return hang(r)
			}
			return mockAttempt{Status: 200}
		})
		for _, send := range []func(context.Context) error{
			func(ctx context.Context) error { return fixture.Err(c.Submit(ctx, "POST", "/", 1)) },
			func(ctx context.Context) error { return fixture.Err(c.Do(ctx, "GET", "/", nil, nil)) },
		} {
			c.preferred.Store(0)
			for _, fails := range []bool{true, false} {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				fixture.Equal(t, send(ctx) != nil, fails)
				cancel()
			}
		}
	})
}

func TestAnAddressThatHasNamedAnAttemptMustGoOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replies := true
		c := mockClient(t, func(*http.Request) mockAttempt {
			return mockAttempt{Status: 200, Replies: replies}
		}).At("https://a.invalid")
		fixture.Must(c.Submit(t.Context(), "POST", "/pay", 1))(t)
		replies = false
		for range 2 { // each call retries for a minute
			fixture.Fails(t, fixture.Err(c.Submit(t.Context(), "POST", "/pay", 1)), ErrUnknown)
		}
	})
}
