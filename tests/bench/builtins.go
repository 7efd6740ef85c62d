package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"concordat/node/tools/audit/issuer"
	"concordat/tests/bench/benchapp"
	"concordat/tests/bench/hardware"
)

// ledgerPageEntries is the size of a page of the built-in ledger.
const ledgerPageEntries = 1000

func (r sectionRun) printBuiltins(w io.Writer) error {
	list, err := r.measureBuiltins()
	return errors.Join(err, printRatios(w, list))
}

// measureBuiltins compares with the logging sample in Go, which has a service of its own.
func (r sectionRun) measureBuiltins() (list []*costRatio, err error) {
	logging, err := startService(serviceOptions{nodes: 1, program: benchapp.Logging})
	if err != nil {
		return nil, err
	}
	defer logging.stop()
	write, done, err := r.measureLoad(logging, func(conn, i int) []byte {
		return withHeader(logWriteRequests("/app")(conn, i), waitHeader)
	})
	if err != nil {
		return nil, err
	}
	defer done()
	for _, row := range []struct {
		*costRatio
		builtin string
		compare func(*costRatio, *benchService, measureFunc) error
	}{
		{newCostRatio("entry ÷ committed write"), "ledger", r.compareEntries(false)},
		{newCostRatio("entry with a request id ÷ committed write"), "ledger", r.compareEntries(true)},
		{newCostRatio("page of 1,000 entries, each ÷ committed write"), "ledger", r.compareLedgerPage},
		{newCostRatio("registration ÷ (two signature checks + committed write)"), "transparency", r.compareRegistrations},
	} {
		if !r.selects(row.name) {
			continue
		}
		s, err := startService(serviceOptions{
			nodes: 1, program: benchapp.Builtins, builtin: row.builtin,
		})
		if err != nil {
			return list, err
		}
		err = row.compare(row.costRatio, s, write)
		row.err = errors.Join(row.err, err, s.stop())
		list = append(list, row.costRatio)
	}
	if len(list) == 0 {
		err = fmt.Errorf("no row begins with %q: they begin with entry, page or registration", r.only)
	}
	return list, err
}

func withHeader(request []byte, header string) []byte {
	return []byte(strings.Replace(string(request), "\r\n", "\r\n"+header, 1))
}

// measureLoad returns the CPU for each request. What a node does after a turn, such as indexing,
// counts for its next one.
func (r sectionRun) measureLoad(s *benchService,
	request func(conn, i int) []byte) (f measureFunc, done func(), err error) {
	pool, err := s.connectCallers(benchRow{shapes: r.shapes, request: request})
	if err != nil {
		return nil, nil, err
	}
	var counted time.Duration
	f = func(length time.Duration) (float64, error) {
		sample, err := sendLoad(length, pool.callers...)
		before := counted
		counted = s.totalCPU()
		return microsecondsEach(counted-before, len(sample.Times)), checkAccepted(sample, err)
	}
	if _, err := f(r.length); err != nil { // fills caches and pools
		pool.closeAll()
		return nil, nil, err
	}
	return f, pool.closeAll, nil
}

// compareLoad measures requests to a service in turns with another cost.
func (r sectionRun) compareLoad(g *costRatio, other measureFunc, s *benchService,
	request func(conn, i int) []byte) error {
	f, done, err := r.measureLoad(s, request)
	if err != nil {
		return err
	}
	defer done()
	if _, err := other(r.length); err != nil { // takes the CPU that its node used while it was idle
		return err
	}
	r.takeTurns(g, [2]measureFunc{other, f}, 4, r.length)
	return nil
}

func entryRequest() []byte {
	return postRequest("/app/transactions", `{"contents":"`+benchValue+`"}`, "application/json")
}

// compareEntries measures writes. Azure's clients send an id with each, which the service stores.
func (r sectionRun) compareEntries(withID bool) func(*costRatio, *benchService, measureFunc) error {
	return func(g *costRatio, s *benchService, write measureFunc) error {
		request := entryRequest()
		return r.compareLoad(g, write, s, func(conn, i int) []byte {
			if !withID {
				return request
			}
			return withHeader(request, fmt.Sprintf("x-ms-client-request-id: %08d-0000-4000-8000-%012d\r\n", conn, i))
		})
	}
}

// compareLedgerPage reads a full page again and again. The node caches no entry of a list.
func (r sectionRun) compareLedgerPage(g *costRatio, s *benchService, write measureFunc) error {
	pool, err := s.connectCallers(benchRow{
		shapes: r.shapes, request: func(int, int) []byte { return entryRequest() },
	})
	if err != nil {
		return err
	}
	defer pool.closeAll()
	for written := 0; written < ledgerPageEntries; {
		sample, err := sendLoad(10*time.Millisecond, pool.callers...)
		if err != nil {
			return err
		}
		written += len(sample.Times)
	}
	c, err := s.nodes[0].dial()
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := write(r.length); err != nil { // takes the CPU that its node used while it was idle
		return err
	}
	r.takeTurns(g, [2]measureFunc{write, func(length time.Duration) (float64, error) {
		before, entries := s.totalCPU(), 0
		for end := time.Now().Add(length); entries == 0 || time.Now().Before(end); {
			n, err := c.readLedgerPage()
			if err != nil {
				return 0, err
			}
			entries += n
		}
		return microsecondsEach(s.totalCPU()-before, entries), nil
	}}, 4, r.length)
	return nil
}

// readLedgerPage returns the number of entries on the first page.
func (c *clientConn) readLedgerPage() (int, error) {
	a, err := c.roundTrip(getRequest("/app/transactions"))
	if err != nil {
		return 0, err
	}
	var list struct{ Entries []struct{} }
	err = json.Unmarshal(a.Body, &list)
	return len(list.Entries), err
}

// compareRegistrations sends statements with two certificates on P-256. Each has one signature in
// its chain and one of its own. All are of one issuer, whose chain the node verifies only once.
func (r sectionRun) compareRegistrations(g *costRatio, s *benchService, write measureFunc) error {
	signer, err := issuer.Generate("bench", time.Now())
	if err != nil {
		return err
	}
	requests := make([][]byte, 1000)
	for i := range requests {
		subject := fmt.Sprint("file-", i)
		statement, err := signer.SignDigest(subject, "text/plain", sha256.Sum256([]byte(subject)),
			time.Now())
		if err != nil {
			return err
		}
		requests[i] = postRequest("/entries", string(statement), "application/cose")
	}
	return r.compareLoad(g, func(length time.Duration) (float64, error) {
		check, checkErr := measureSignatureCheck(length / 4)
		written, err := write(length)
		return 2*check + written, errors.Join(checkErr, err)
	}, s, func(conn, i int) []byte { return requests[scatter(conn*7919+i, len(requests))] })
}

// measureSignatureCheck returns the CPU that this process needs to verify a signature on P-256.
func measureSignatureCheck(length time.Duration) (float64, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return 0, err
	}
	digest := sha256.Sum256(nil)
	signature, err := ecdsa.SignASN1(rand.Reader, key, digest[:])
	if err != nil {
		return 0, err
	}
	before, checks := hardware.CPU(os.Getpid()), 0
	for end := time.Now().Add(length); checks == 0 || time.Now().Before(end); checks++ {
		if !ecdsa.VerifyASN1(&key.PublicKey, digest[:], signature) {
			return 0, errors.New("a good signature was refused")
		}
	}
	return microsecondsEach(hardware.CPU(os.Getpid())-before, checks), nil
}
