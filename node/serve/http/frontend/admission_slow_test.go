package frontend

import (
	"testing"
	"testing/synctest"
	"time"

	"concordat/node/host/budget"
	"concordat/tests/fixture"
)

// inferringHandler keeps the result of its long work for a further run, as package models does.
func inferringHandler(c *Context) error {
	if c.Kept == nil {
		time.Sleep(8 * time.Second)
		c.Kept = "the result"
	}
	return allocatingHandler(c)
}

func TestASlowHandlerDoesNotCloseTheGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := NewWriteGate(0)
		w := newWorld(t, func(c *Config) {
			withBudget(new(*budget.Budget))(c)
			c.Writes = gate
			for i, a := range c.Actors {
				c.Actors[i].Endpoints = append(a.Endpoints, Endpoint{
					Verb: "POST", Path: "/infer", Slow: time.Minute,
					Auth: []Policy{headerUserPolicy{}}, Handler: inferringHandler,
				})
			}
		})
		onItsWay, _ := gate.TryAdmit(100_000)
		inferred := make(chan int)
		go func() { inferred <- w.postAs("a", "/app/infer?write=1", 0).Status }()
		time.Sleep(9 * time.Second) // a has queued for a second
		onItsWay.Passed()
		time.Sleep(100 * time.Millisecond)
		gate.Committed(w.ledger.Last())
		fixture.Equal(t, w.postAs("b", "/app/hungry?write=1", 0).Status, 200, "over idle links")
		fixture.Equal(t, <-inferred, 200)
	})
}
