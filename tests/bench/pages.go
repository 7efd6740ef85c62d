package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/node/tools/develop/load"
	"concordat/tests/bench/benchapp"
	"concordat/tests/bench/page"
)

// While pages are read, 5,000 rows a second are written all over their table. They come in few
// requests, so that thousands of keys wait for their commit and the writer still costs little.
const (
	rowWritesPerSecond = 50
	rowsPerWrite       = 100
)

// pageLanguages are the folders below /app that have the endpoints row and page.
var pageLanguages = []struct{ name, path string }{{"JavaScript", "/app/js"}, {"Go", "/app/go"}}

func pageRowName(language string, rows int) string {
	return fmt.Sprintf("page of %d ÷ one row: %s at %s rows", benchapp.PageRows, language, page.Count(rows))
}

// measurePages compares a page with one row, in a table that grows.
func (r sectionRun) measurePages() (list []*costRatio, err error) {
	var s *benchService
	filled := 0
	for _, rows := range r.tableSizes {
		for _, language := range pageLanguages {
			g := newCostRatio(pageRowName(language.name, rows))
			if !r.selects(g.name) {
				continue
			}
			if s == nil {
				if s, err = startService(serviceOptions{nodes: 1, app: writeTablesApp}); err !=
					nil {
					return nil, err
				}
				defer s.stop()
			}
			if err := s.fillRows(filled, rows); err != nil {
				return list, err
			}
			filled = rows
			r.comparePage(g, s, language.path, rows)
			list = append(list, g)
		}
	}
	return list, nil
}

func (r sectionRun) comparePage(g *costRatio, s *benchService, path string, rows int) {
	writer, err := s.dialRowWriter(rows)
	if g.err = err; err != nil {
		return
	}
	defer writer.conn.Close()
	var measure [2]measureFunc
	for i, read := range []rowsRead{{path + "/row/", 1, 0}, {path + "/page/", benchapp.PageRows, benchapp.PageRows}} {
		readers, err := s.connectCallers(benchRow{shapes: r.shapes, dial: read.dialer(rows)})
		if g.err = err; err != nil {
			return
		}
		defer readers.closeAll()
		measure[i] = func(length time.Duration) (float64, error) {
			return writer.measureReads(readers, length)
		}
		if _, g.err = measure[i](2 * r.length); g.err != nil { // fills caches and pools
			return
		}
	}
	if g.err = writer.calibrate(8 * r.length); g.err != nil {
		return
	}
	r.takeTurns(g, measure, len(roundOrder), r.length)
}

func rowKey(n int) string { return fmt.Sprintf("k%08d", n) }

// writeRowsRequest writes so many rows.
func writeRowsRequest(count int, row func(i int) int) []byte {
	keys := make([]string, count)
	for i := range keys {
		keys[i] = rowKey(row(i))
	}
	return postRequest("/app/go/rows", strings.Join(keys, " "), "text/plain")
}

// fillRows adds rows to the table, and waits until the node has stored them.
func (s *benchService) fillRows(from, to int) error {
	const batch = 1000
	if from == to {
		return nil
	}
	c, err := s.nodes[0].dial()
	if err != nil {
		return err
	}
	defer c.Close()
	for ; from < to; from += batch {
		request := writeRowsRequest(min(batch, to-from), func(i int) int { return from + i })
		if err := c.writeUntilCommitted(request); err != nil {
			return err
		}
	}
	return s.waitIdle()
}

// rowsRead is a request with a key at the end of its path.
type rowsRead struct {
	path    string
	rows    int // in the response
	advance int // from the key of the request to the last of the response
}

// dialer dials clients that read all over the table, and check each response.
func (read rowsRead) dialer(rows int) func(*serverProcess, benchRow, int) (load.Caller, error) {
	values := strings.Join(slices.Repeat([]string{`"` + benchValue + `"`}, read.rows), ",")
	return func(c *serverProcess, _ benchRow, n int) (load.Caller, error) {
		want := []byte(`{"rows":[` + values + `],"last":"`)
		common := len(want)
		k, err := c.requestDialer(scatteredRequests(rows-benchapp.PageRows, func(key int) []byte {
			want = append(append(want[:common], rowKey(key+read.advance)...), `"}`...)
			return getRequest(read.path + rowKey(key))
		}))(n)
		if err == nil {
			k.(*clientConn).Check = func(a *load.Response) error { return checkBody(a, want) }
		}
		return k, err
	}
}

// rowWriter overwrites rows at a fixed rate. Its CPU is taken out of that of the reads: left in, it
// would make a cheap read seem dearer.
type rowWriter struct {
	service *benchService
	conn    load.Caller
	cost    time.Duration // of one request without reads beside it
}

func (s *benchService) dialRowWriter(rows int) (*rowWriter, error) {
	conn, err := s.nodes[0].requestDialer(func(_, request int) []byte {
		return writeRowsRequest(rowsPerWrite, func(i int) int {
			return scatter(request*rowsPerWrite+i, rows)
		})
	})(0)
	return &rowWriter{service: s, conn: conn}, err
}

// write returns the number of requests, which depends on the length alone.
func (w *rowWriter) write(length time.Duration) (int, error) {
	sample, err := load.OpenLoop([]load.Caller{w.conn}, rowWritesPerSecond, length)
	return len(sample.Times), checkAccepted(sample, err)
}

// calibrate measures the writes alone, with the commits and flushes that they cause.
func (w *rowWriter) calibrate(length time.Duration) error {
	before := w.service.totalCPU()
	writes, err := w.write(length)
	w.cost = (w.service.totalCPU() - before) / time.Duration(max(writes, 1))
	return err
}

// measureReads returns the CPU of a read under writes.
func (w *rowWriter) measureReads(readers *callerPool, length time.Duration) (float64, error) {
	before := w.service.totalCPU()
	var writes int
	written := make(chan error)
	go func() {
		var err error
		writes, err = w.write(length)
		written <- err
	}()
	sample, err := sendLoad(length, readers.callers...)
	err = cmp.Or(<-written, checkAccepted(sample, err))
	used := w.service.totalCPU() - before - time.Duration(writes)*w.cost
	return microsecondsEach(used, len(sample.Times)), err
}
