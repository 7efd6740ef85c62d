//go:build integration

package hours

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
	"concordat/tests/robustness/oplog"
	"concordat/tests/wan"
)

// records is the folder in which a run leaves all that its verdict needs.
type records string

const (
	planFile     = "plan.jsonl"
	episodesFile = "episodes.jsonl"
	samplesFile  = "samples.jsonl"
	answersFile  = "answers.jsonl"
	verdictFile  = "verdict.txt"
	ledgerDir    = "ledger"
	// processesDir has the logs, the profiles and the newest process ids.
	processesDir = "processes"
)

type plan struct {
	// Start is when the load began. The times of episodes and answers count from it.
	Start    time.Time
	Duration time.Duration // 0 for the short form
	Seed     uint64
	Link     wan.Link
}

// episode is a fault until all is well again, a vote, an act of the rival, or a last check.
type episode struct {
	Name       string
	Begin, End time.Duration
	IsFault    bool
	Failed     bool
	// Evidence says what showed that an act of the rival took place.
	Evidence string `json:",omitempty"`
}

// wholeRun is the last episode, which a run that was interrupted lacks.
const wholeRun = "the run as a whole"

// sample has measurements of a process, of an organisation's folder, or of the machine.
type sample struct {
	At     time.Time
	Of     string
	PID    int `json:",omitempty"`
	Values map[string]float64
}

// answer is a user's call with its result, or an event that the user got.
type answer struct {
	Name string
	oplog.Op
	// End is when the user was done with the call, also with one that failed.
	End time.Duration
	// Tx is the transaction that the answer names. For an event it is the one in the proof.
	Tx ledger.TxID `json:",omitzero"`
	// Wrong says what the user could tell without the ledger, as that a proof does not verify.
	Wrong string `json:",omitempty"`
	// Bank is the organisation in whose name the user asked about an invoice.
	Bank string `json:",omitempty"`
}

func (a answer) err() error {
	if text := a.Wrong + a.Error; text != "" {
		return errors.New(text)
	}
	return nil
}

func (r records) path(names ...string) string {
	return filepath.Join(string(r), filepath.Join(names...))
}

func openToAppend(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
}

// add appends a line in one write, so that several processes can share a file.
func (r records) add(file string, record any) error {
	f, err := openToAppend(r.path(file))
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(record), f.Close())
}

// recording is the content of the records.
type recording struct {
	plan
	episodes []episode
	samples  []sample
	answers  []answer
	ledger   *oplog.Ledger
}

func (r records) read(t *testing.T) *recording {
	return &recording{
		plan:     readLines[plan](t, r.path(planFile))[0],
		episodes: readLines[episode](t, r.path(episodesFile)),
		samples:  readLines[sample](t, r.path(samplesFile)),
		answers:  readLines[answer](t, r.path(answersFile)),
		ledger:   fixture.Must(oplog.ReadLedger(r.path(ledgerDir)))(t),
	}
}

func readLines[T any](t *testing.T, path string) (list []T) {
	for line := range bytes.Lines(fixture.File(t, path)) {
		var record T
		fixture.Decode(t, line, &record)
		list = append(list, record)
	}
	return list
}
