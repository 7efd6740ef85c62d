package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"concordat/node/serve/historical"
	"concordat/node/tools/develop/load"
)

func historicalRequest(path, id string) []byte {
	return fmt.Appendf(nil, "GET %s HTTP/1.1\r\nhost: bench\r\n%s: %s\r\n\r\n", path,
		historical.TxIDHeader, id)
}

// withWaitHeader makes a request wait for its commit.
func withWaitHeader(request []byte) []byte {
	return bytes.Replace(request, []byte("\r\n"), []byte("\r\n"+waitHeader), 1)
}

// writeCommitted writes a value, waits for the commit, and returns the transaction's id.
func (c *clientConn) writeCommitted(text []byte) (string, error) {
	c.CaptureHeader = historical.TxIDHeader
	a, err := c.roundTrip(withWaitHeader(text))
	if err != nil || len(a.Captured) == 0 {
		return "", fmt.Errorf("a write was not answered with its transaction: %w", err)
	}
	return string(a.Captured), nil
}

// historicalDialer dials clients that write a value, and then read that transaction again and
// again.
func historicalDialer(write []byte, path string) func(*serverProcess, benchRow,
	int) (load.Caller, error) {
	return func(c *serverProcess, _ benchRow, _ int) (load.Caller, error) {
		k, err := c.dial()
		if err != nil {
			return nil, err
		}
		id, err := k.writeCommitted(write)
		if err != nil {
			return nil, err
		}
		text := historicalRequest(path, id)
		k.Next, k.Check = func() []byte { return text }, func(a *load.Response) error {
			if a.Status == http.StatusAccepted {
				return errors.New("a transaction in use is not ready any more")
			}
			return nil
		}
		_, err = k.pollUntilReady(text)
		return k, err
	}
}

// pollUntilReady polls without a delay until the status is 200.
func (c *clientConn) pollUntilReady(text []byte) (time.Duration, error) {
	for started := time.Now(); time.Since(started) < 10*time.Second; {
		a, err := c.roundTrip(text)
		if err != nil || a.Status == http.StatusOK {
			return time.Since(started), err
		}
	}
	return 0, errors.New("a read of the past was not ready after 10 s")
}

// fetchViewHistory returns the number of committed transactions, and a function for the id of each:
// its seqno with the view in which it was written.
func (c *serverProcess) fetchViewHistory() (id func(seqno int) string, last int, err error) {
	a, err := c.requestOnce(getRequest("/app/commit?view_history=true"))
	if err != nil {
		return nil, 0, err
	}
	var commit struct {
		Last  string   `json:"transaction_id"`
		Views []string `json:"view_history"` // the first transaction of each
	}
	if err := json.Unmarshal(a.Body, &commit); err != nil {
		return nil, 0, fmt.Errorf("GET /app/commit answered %s: %w", a.Body, err)
	}
	parse := func(id string) (view, seqno int) {
		_, _ = fmt.Sscanf(id, "%d.%d", &view, &seqno)
		return view, seqno
	}
	_, last = parse(commit.Last)
	return func(seqno int) string {
		of := 0
		for _, first := range commit.Views {
			if view, from := parse(first); from <= seqno {
				of = view
			}
		}
		return fmt.Sprintf("%d.%d", of, seqno)
	}, last, nil
}

// measureColdReceipts reads receipts that no client asked for before, each under another signature.
// Its figure is the median of the times until the response, in milliseconds.
func measureColdReceipts(s *benchService) (measureFunc, error) {
	const samples = 200
	c, err := s.nodes[0].dial()
	return func(time.Duration) (float64, error) {
		id, last, err := s.nodes[0].fetchViewHistory()
		if err != nil {
			return 0, err
		}
		var times []time.Duration
		for i := range samples {
			took, err := c.pollUntilReady(getRequest("/app/receipt?transaction_id=" +
				id(last*(i+1)/(samples+2))))
			if err != nil {
				return 0, err
			}
			times = append(times, took)
		}
		return load.Percentile(times, 50) / 1000, nil
	}, err
}

// measureFirstResponse returns how long a client waits for old receipts, each of another time, if
// it obeys retry-after.
func measureFirstResponse(s *benchService) (measureFunc, error) {
	c, err := s.nodes[0].dial()
	if err != nil {
		return nil, err
	}
	id, last, err := s.nodes[0].fetchViewHistory()
	c.CaptureHeader = "retry-after"
	at := 0
	return func(time.Duration) (float64, error) {
		at = (at+last/7)%last + 1
		start := time.Now()
		a, err := c.roundTrip(getRequest("/app/receipt?transaction_id=" + id(at)))
		took := time.Since(start)
		if err == nil && a.Status == http.StatusAccepted {
			var retryAfter int
			retryAfter, err = strconv.Atoi(string(a.Captured))
			took += time.Duration(retryAfter) * time.Second
		}
		return float64(took.Microseconds()), err
	}, err
}
