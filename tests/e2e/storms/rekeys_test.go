//go:build integration

package storms

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/node/client"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// Load of the storm.
const (
	writers       = 4
	writeInterval = 30 * time.Millisecond // average time between two writes of one client
	readers       = 8                     // at each node
)

// stormDuration returns how long there is a rekey every second.
func stormDuration() time.Duration {
	if *fullLength {
		return time.Minute
	}
	return 15 * time.Second
}

// ackedWrite is a write that a node acknowledged.
type ackedWrite struct {
	key, value string
	id         ledger.TxID
	committed  bool
}

var threshold = service.Action{
	Name: "set_recovery_threshold", Args: service.Args{"recovery_threshold": 2},
}

// No committed write is lost, every receipt verifies, and every private value can be read: now, as
// of its transaction, and offline, at every node, also at one that joins afterwards.
func TestARekeyEverySecond(t *testing.T) {
	w := startService(t, service.Options{Nodes: 3, Members: 2})
	w.Pass(threshold)
	s := &storm{
		testService: w, deadline: time.Now().Add(stormDuration()), rekeyInterval: time.Second,
		proposers: 1,
		minRekeys: int(stormDuration().Seconds()) * 2 / 3,
	}
	s.run(true)
	w.Join()
	s.checkResults()
}

// Members rekey and refresh shares as fast as they can, several at a time.
func TestRekeysOnOneNode(t *testing.T) {
	w := startService(t, service.Options{Nodes: 1, Members: 2})
	w.Pass(threshold)
	s := &storm{
		testService: w, deadline: time.Now().Add(stormDuration() / 3),
		rekeyInterval: time.Millisecond, proposers: 3,
		minRekeys: 10,
	}
	s.run(false)
	if len(s.missed) > len(s.rekeys) {
		t.Errorf("%d rekeys took place, %d did not", len(s.rekeys), len(s.missed))
	}
	s.checkResults()
}

// checkResults reads everything back, from the nodes and then from their disks.
func (s *storm) checkResults() {
	s.Helper()
	fence := s.commitFence()
	s.resolveOutcomes()
	var reading sync.WaitGroup
	for _, n := range s.Nodes() {
		reading.Go(func() { s.readBack(n) })
	}
	reading.Wait()
	s.Stop()
	for _, n := range s.All() {
		s.checkOffline(n, fence)
	}
}

// storm has everything that happens at the same time.
type storm struct {
	*testService
	deadline      time.Time
	minRekeys     int           // so many rekeys take place, also if that takes longer
	rekeyInterval time.Duration // between the rekeys of one proposer
	// proposers is the number of members who propose at the same time. All but the first also
	// refresh shares.
	proposers       int
	tasks           sync.WaitGroup
	mu              sync.Mutex // guards the rest
	writes          []ackedWrite
	rekeys          []ledger.TxID // accepted ones; the last ones of a dying primary may be lost
	committedRekeys int           // how many of them were not lost
	missed          []error       // rekeys that failed
	failed          int           // writes without a response
	dead            *sandbox.Node
}

// run lets clients write and members rekey until the end. If kill is set, the primary is killed in
// the middle. In a whole storm another primary is paused for a while before that. When it
// continues, the last transactions that it sequenced are rolled back, including secrets.
func (s *storm) run(kill bool) {
	s.Helper()
	started := time.Now()
	for i := range writers {
		s.tasks.Go(func() { s.keepWriting(i) })
	}
	for i := range s.proposers {
		s.tasks.Go(func() { s.keepRekeying(i) })
	}
	var err error
	if kill && *fullLength {
		time.Sleep(time.Until(s.deadline) / 5)
		err = s.pausePrimary()
	}
	if kill && err == nil {
		time.Sleep(time.Until(s.deadline) / 2) // the middle of the storm
		err = s.killPrimary()
	}
	s.tasks.Wait()
	fixture.Check(s, err)
	s.Logf("%.0f s: %d writes acknowledged, %d without an answer; %d rekeys, %d attempts failed",
		time.Since(started).Seconds(), len(s.writes), s.failed, len(s.rekeys), len(s.missed))
	for _, err := range s.missed {
		s.Logf("a rekey that failed: %v", err)
	}
	if len(s.rekeys) < s.minRekeys {
		s.Errorf("only %d rekeys took place, want %d or more", len(s.rekeys), s.minRekeys)
	}
}

func (s *storm) pausePrimary() error {
	leader, err := s.WaitHealthy(s.Context())
	if err != nil {
		return err
	}
	if err := s.Pause(leader); err != nil {
		return err
	}
	// longer than two election timeouts, so that the others elect a primary
	time.Sleep(s.ElectionTimeout() * 5 / 2)
	if err := s.Resume(leader); err != nil {
		return err
	}
	now, err := s.WaitHealthy(s.Context())
	if err != nil {
		return err
	}
	s.Logf("node %d led and was stopped for a while, node %d leads", leader.Index, now.Index)
	return nil
}

func (s *storm) killPrimary() (err error) {
	if s.dead, err = s.WaitHealthy(s.Context()); err != nil {
		return err
	}
	s.Kill(s.dead)
	s.Logf("node %d led and was killed", s.dead.Index)
	_, err = s.Cluster.Replace(s.Context(), s.dead)
	return err
}

// isRunning reports whether the storm is not over yet.
func (s *storm) isRunning() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.deadline) ||
		len(s.rekeys) < s.minRekeys && time.Now().Before(s.deadline.Add(stepTimeout))
}

// keepRekeying makes the members decide on a rekey at each tick.
func (s *storm) keepRekeying(proposer int) {
	tick := time.NewTicker(s.rekeyInterval)
	defer tick.Stop()
	for at := 0; s.isRunning(); at++ {
		nodes := s.connectAll()
		action := "trigger_ledger_rekey"
		if proposer > 0 && at%2 == 1 {
			action = "trigger_recovery_shares_refresh"
		}
		id, err := s.passProposal(nodes, at, proposalJSON(action, nil))
		for _, c := range nodes {
			c.Close()
		}
		s.mu.Lock()
		switch {
		case err == nil && action == "trigger_ledger_rekey":
			s.rekeys = append(s.rekeys, id)
		case err != nil:
			s.missed = append(s.missed, err)
		}
		s.mu.Unlock()
		<-tick.C
	}
}

// keepWriting writes private values at any node.
func (s *storm) keepWriting(id int) {
	random := rand.New(rand.NewPCG(uint64(id), 1))
	known := map[int]*client.Client{}
	defer func() {
		for _, c := range known {
			c.Close()
		}
	}()
	for i := 1; s.isRunning(); i++ {
		nodes := s.Nodes()
		n := nodes[random.IntN(len(nodes))]
		if known[n.Index] == nil {
			known[n.Index] = s.connect(n)
		}
		s.write(known[n.Index], fmt.Sprint(i*writers+id))
		time.Sleep(time.Duration(random.Int64N(2 * int64(writeInterval)))) // this sets the load
	}
}

func (s *storm) write(c *client.Client, key string) {
	w := ackedWrite{key: key, value: "the secret of " + key}
	body, err := json.Marshal(map[string]string{"id": w.key, "msg": w.value})
	if err != nil {
		panic(err)
	}
	a, err := c.Do(s.Context(), http.MethodPost,
		"/app/log/private", http.Header{"Content-Type": {"application/json"}}, body)
	if err == nil {
		err = a.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.failed++
		return
	}
	w.id = a.TxID()
	s.writes = append(s.writes, w)
}

// resolveOutcomes finds out the outcome of each write and rekey.
func (s *storm) resolveOutcomes() {
	s.Helper()
	c := s.connect(s.Leader())
	defer c.Close()
	committed := 0
	for i := range s.writes {
		if fixture.Must(s.pollStatus(c, s.writes[i].id))(s) == "Committed" {
			s.writes[i].committed = true
			committed++
		}
	}
	for _, id := range s.rekeys {
		if fixture.Must(s.pollStatus(c, id))(s) == "Committed" {
			s.committedRekeys++
		}
	}
	s.Logf("%d of %d acknowledged writes are committed, %d of %d rekeys", committed, len(s.writes),
		s.committedRekeys, len(s.rekeys))
	if committed < len(s.writes)/2 {
		s.Error("most writes were lost")
	}
}

// readBack checks every committed value at one node: now, and as of its transaction, with a
// receipt.
func (s *storm) readBack(n *sandbox.Node) {
	s.Helper()
	started := time.Now()
	next := make(chan *ackedWrite)
	var tasks sync.WaitGroup
	for range readers {
		tasks.Go(func() {
			c := s.connectWithTimeout(stepTimeout, n)
			defer c.Close()
			for w := range next {
				if err := s.checkWrite(c, w); err != nil {
					s.Errorf("node %d, value %s of %s: %v", n.Index, w.key, w.id, err)
				}
			}
		})
	}
	for i := range s.writes {
		if s.writes[i].committed {
			next <- &s.writes[i]
		}
	}
	close(next)
	tasks.Wait()
	s.Logf("node %d: every value and receipt read back in %.1f s", n.Index,
		time.Since(started).Seconds())
}

func (s *storm) checkWrite(c *client.Client, w *ackedWrite) error {
	var now struct{ Msg string }
	if err := c.GetJSON(s.Context(), "/app/log/private?id="+w.key, &now); err != nil ||
		now.Msg != w.value {
		return fmt.Errorf("it is now %q, %w", now.Msg, err)
	}
	past := struct {
		Msg     string
		Receipt json.RawMessage
	}{}
	for end := time.Now().Add(stepTimeout); ; time.Sleep(pollInterval) {
		a, err := c.Do(s.Context(), http.MethodGet, "/app/log/private/historical_receipt?id="+w.key,
			http.Header{client.TxIDHeader: {w.id.String()}}, nil)
		if err == nil {
			err = a.Err()
		}
		if err != nil {
			return err
		}
		if a.Status == http.StatusOK {
			if err := json.Unmarshal(a.Body, &past); err != nil {
				return err
			}
			break
		}
		if time.Now().After(end) {
			return fmt.Errorf("its history is still answered with %d", a.Status)
		}
	}
	if past.Msg != w.value {
		return fmt.Errorf("it was %q", past.Msg)
	}
	if _, err := receipt.Verify(past.Receipt, s.as.ServiceCert,
		receipt.Options{TxID: w.id}); err != nil {
		return fmt.Errorf("its receipt: %w", err)
	}
	return nil
}
