package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"concordat/node/history"
	"concordat/node/tools/load"
)

func withTx(path, id string) []byte {
	return fmt.Appendf(nil, "GET %s HTTP/1.1\r\nhost: bench\r\n%s: %s\r\n\r\n", path,
		history.TxIDHeader, id)
}

// written writes a value, waits for the commit, and returns the transaction's id.
func (c *conn) written(text []byte) (string, error) {
	c.Keep = history.TxIDHeader
	a, err := c.ask([]byte(strings.Replace(string(text), "\r\n", "\r\n"+waiting, 1)))
	if err != nil || len(a.Kept) == 0 {
		return "", fmt.Errorf("a write was not answered with its transaction: %w", err)
	}
	return string(a.Kept), nil
}

// hot dials clients that write a value, and then read that transaction again and again.
func hot(write []byte, path string) func(*child, row, int) (load.Caller, error) {
	return func(c *child, _ row, _ int) (load.Caller, error) {
		k, err := c.dial()
		if err != nil {
			return nil, err
		}
		id, err := k.written(write)
		if err != nil {
			return nil, err
		}
		text := withTx(path, id)
		k.Next, k.Check = func() []byte { return text }, func(a *load.Answer) error {
			if a.Status == http.StatusAccepted {
				return errors.New("a transaction in use is not ready any more")
			}
			return nil
		}
		_, err = k.untilReady(text)
		return k, err
	}
}

// untilReady polls without a pause until it gets the answer.
func (c *conn) untilReady(text []byte) (time.Duration, error) {
	for started := time.Now(); time.Since(started) < 10*time.Second; {
		a, err := c.ask(text)
		if err != nil || a.Status == http.StatusOK {
			return time.Since(started), err
		}
	}
	return 0, errors.New("a read of the past was not ready after 10 s")
}

// views returns the number of committed transactions, and a function for the id of each: its seqno
// with the view in which it was written.
func (c *child) views() (id func(seqno int) string, last int, err error) {
	a, err := c.askOnce(get("/app/commit?view_history=true"))
	if err != nil {
		return nil, 0, err
	}
	var said struct {
		Last  string   `json:"transaction_id"`
		Views []string `json:"view_history"` // the first transaction of each
	}
	if err := json.Unmarshal(a.Body, &said); err != nil {
		return nil, 0, fmt.Errorf("GET /app/commit answered %s: %w", a.Body, err)
	}
	parse := func(id string) (view, seqno int) {
		_, _ = fmt.Sscanf(id, "%d.%d", &view, &seqno)
		return view, seqno
	}
	_, last = parse(said.Last)
	return func(seqno int) string {
		of := 0
		for _, first := range said.Views {
			if view, from := parse(first); from <= seqno {
				of = view
			}
		}
		return fmt.Sprintf("%d.%d", of, seqno)
	}, last, nil
}

// receipts reads receipts that no client asked for before, each under another signature. Its figure
// is the median of the times until the answer, in milliseconds.
func receipts(s *service) (figure, error) {
	const samples = 200
	c, err := s.nodes[0].dial()
	return func(time.Duration) (float64, error) {
		id, last, err := s.nodes[0].views()
		if err != nil {
			return 0, err
		}
		var times []time.Duration
		for i := range samples {
			took, err := c.untilReady(get("/app/receipt?transaction_id=" +
				id(last*(i+1)/(samples+2))))
			if err != nil {
				return 0, err
			}
			times = append(times, took)
		}
		return load.Percentile(times, 50) / 1000, nil
	}, err
}

// firstAnswers returns how long a client waits for old receipts, each of another time, if it comes
// back when told to.
func firstAnswers(s *service) (figure, error) {
	c, err := s.nodes[0].dial()
	if err != nil {
		return nil, err
	}
	id, last, err := s.nodes[0].views()
	c.Keep = "retry-after"
	at := 0
	return func(time.Duration) (float64, error) {
		at = (at+last/7)%last + 1
		start := time.Now()
		a, err := c.ask(get("/app/receipt?transaction_id=" + id(at)))
		took := time.Since(start)
		if err == nil && a.Status == http.StatusAccepted {
			var pause int
			pause, err = strconv.Atoi(string(a.Kept))
			took += time.Duration(pause) * time.Second
		}
		return float64(took.Microseconds()), err
	}, err
}
