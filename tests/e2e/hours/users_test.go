//go:build integration

package hours

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"concordat/ledger/base/retry"
	"concordat/node/client"
	"concordat/tests/fixture"
)

const (
	// meanPause lies between two calls of a user.
	meanPause = 700 * time.Millisecond
	// After so many rounds of all calls a user connects anew, and so returns to its own node.
	roundsPerClient = 6
	eventsPerProof  = 4
	// retainedKeys is how many idempotency keys a service retains.
	retainedKeys = 100_000
	// keyedCalls is how many calls of a round store a key: two swaps, an order and a financing.
	keyedCalls = 4
	// probeIndex is that of the user whose calls belong to the rival's acts.
	probeIndex = 5
)

// user calls the app through the client library, and reads its own events. It asks about invoices
// in the name of a bank, whose events go to another account and so hold up none of its own.
type user struct {
	c         *consortium
	index     int
	bankIndex int
	trusted   []byte

	// These belong to the goroutine that calls.
	client, bank *client.Client
	random       *rand.Rand
	sent         int
	swaps        []answer // the committed ones

	// ordered and delivered have the values of committed orders, and of events.
	ordered, delivered sync.Map
}

type users struct {
	all                   []*user
	stopCalls, stopEvents func()
}

// connect returns a client of all nodes that begins with that of the user's organisation.
func (c *consortium) connect(index int) (*client.Client, error) {
	return c.connectTo(c.beginningWith(index), c.orgs[index], "user")
}

func (c *consortium) beginningWith(index int) []organisation {
	return slices.Concat(c.orgs[index:], c.orgs[:index])
}

// connectTo returns a client with a key from an organisation's folder. Users reach the nodes
// without a link.
func (c *consortium) connectTo(nodes []organisation, o organisation,
	key string) (*client.Client, error) {
	var urls []string
	for _, node := range nodes {
		urls = append(urls, "https://"+node.Address)
	}
	return client.Connect(urls, o.Path("ca_cert.pem"),
		client.Certificate(o.Path(key+"_cert.pem"), o.Path(key+"_privk.pem")))
}

// maxKeyedWrites returns how many keys the users would store if their calls took no time.
func maxKeyedWrites(during time.Duration) int64 {
	return int64(during/meanPause) * keyedCalls * int64(len(names)) / int64(len(calls))
}

// fillIdempotencyKeys ages the service: its state grows until each new key displaces an old one.
// The oldest keys, which the run displaces, are stored by a confidential app. So their rows are as
// large as those that take their place. The others are not padded, which would take hundreds of
// megabytes.
func (c *consortium) fillIdempotencyKeys(count, displaced int64) {
	manifest := c.orgs[0].Path("../app/app.json")
	var app map[string]any
	fixture.Decode(c.t, fixture.File(c.t, manifest), &app)
	deploy := func(isConfidential bool) {
		app["confidential"] = isConfidential
		fixture.Write(c.t, manifest, fixture.Encode(c.t, app))
		c.pass(c.t, "new set_js_app --app ../app")
	}
	deploy(true)
	c.storeIdempotencyKeys(1, displaced)
	deploy(false)
	c.storeIdempotencyKeys(displaced+1, count)
}

// storeIdempotencyKeys sends one write for each number from first to last.
func (c *consortium) storeIdempotencyKeys(first, last int64) {
	const writers = 8
	node := fixture.Must(c.connect(c.findPrimary(c.t)))(c.t)
	defer node.Close()
	var sent atomic.Int64
	sent.Store(first - 1)
	var all sync.WaitGroup
	for i := range writers {
		all.Go(func() {
			path := fmt.Sprint("/app/filler/", i)
			for n := sent.Add(1); n <= last; n = sent.Add(1) {
				// Do does not wait for the commit. Submit outlasts a busy node and an election.
				key := client.NewKey()
				a, err := node.Do(c.t.Context(), "POST", path, http.Header{"Idempotency-Key": {key}}, nil)
				if err != nil || a.Err() != nil {
					_, err = node.Submit(c.t.Context(), "POST", path, nil)
				}
				if err != nil {
					c.t.Error(key, err)
					return
				}
			}
		})
	}
	all.Wait()
}

func (c *consortium) startUsers(seed uint64) (list users) {
	newUser := func(i int) *user {
		return &user{
			c: c, index: i, bankIndex: i % len(c.honest()),
			trusted: fixture.File(c.t, c.orgs[0].Path("ca_cert.pem")),
			random:  rand.New(rand.NewPCG(seed, uint64(i+1))),
		}
	}
	c.probe = newUser(probeIndex)
	for i := range c.orgs {
		list.all = append(list.all, newUser(i))
	}
	start := func(run func(*user, context.Context) error) (stop func()) {
		return fixture.Background(c.t, func(ctx context.Context) {
			var all sync.WaitGroup
			for _, u := range list.all {
				all.Go(func() { fixture.NoError(c.t, run(u, ctx), "user", u.index) })
			}
			all.Wait()
		})
	}
	list.stopEvents, list.stopCalls = start((*user).readEvents), start((*user).keepCalling)
	return list
}

// finish ends the calls, and waits for the event of each order.
func (list users) finish(t *testing.T) {
	defer list.stopEvents()
	list.stopCalls()
	for _, u := range list.all {
		poll(t, fmt.Sprint("user ", u.index, " has all events"), func() error {
			for value := range u.ordered.Range {
				if _, ok := u.delivered.Load(value); !ok {
					return fmt.Errorf("that of %s is missing", value)
				}
			}
			return nil
		})
	}
}

// keepCalling finishes its round when the context ends, so that it leaves no outcome unknown.
func (u *user) keepCalling(ctx context.Context) (err error) {
	for ctx.Err() == nil {
		if u.client, err = u.c.connect(u.index); err != nil {
			return err
		}
		u.bank, err = u.c.connectTo(u.c.beginningWith(u.index), u.c.orgs[u.bankIndex], "member")
		if err != nil {
			return err
		}
		for round := 0; round < roundsPerClient && ctx.Err() == nil; round++ {
			for _, call := range calls {
				u.record(call.name, func(ctx context.Context, a *answer) error {
					return call.run(u, ctx, a)
				})
				_ = retry.Sleep(ctx, time.Duration(u.random.Int64N(int64(2*meanPause))))
			}
		}
		u.client.Close()
		u.bank.Close()
	}
	return nil
}

// errWrong marks an answer that no fault excuses.
var errWrong = errors.New("the answer is wrong")

// callTimeout is the library's default.
const callTimeout = time.Minute

func (u *user) record(name string, call func(context.Context, *answer) error) answer {
	ctx, cancel := context.WithTimeout(u.c.t.Context(), callTimeout)
	defer cancel()
	a := answer{Name: name}
	a.Client, a.Call = u.index, u.c.elapsed()
	if err := call(ctx, &a); errors.Is(err, errWrong) || errors.Is(err, client.ErrRefused) {
		a.Wrong = err.Error()
	} else if err != nil {
		a.Error = err.Error()
	}
	a.End = u.c.elapsed()
	fixture.NoError(u.c.t, u.c.records.add(answersFile, a))
	return a
}

// readEvents uses one client for the whole run.
func (u *user) readEvents(ctx context.Context) error {
	reader, err := u.c.connect(u.index)
	if err != nil {
		return err
	}
	defer reader.Close()
	count := 0
	for e, err := range reader.Events(ctx, "/app/events", "") {
		if ctx.Err() != nil {
			return nil
		}
		var value string
		if err != nil || json.Unmarshal(e.Value, &value) != nil {
			return fmt.Errorf("the events end with %q: %w", e.Value, err)
		}
		u.record(event, func(ctx context.Context, a *answer) error {
			if a.Got = value; count%eventsPerProof != 0 {
				return nil
			}
			return u.proveEvent(ctx, reader, e, a)
		})
		u.delivered.Store(value, true)
		count++
	}
	return errors.New("the events have ended")
}
