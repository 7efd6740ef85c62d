package governance

import (
	"errors"
	"maps"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger/kv"
)

// ErrNoVerdict is the error of a replay whose machine could not finish a script. It says nothing
// about the ledger.
var ErrNoVerdict = errors.New("this machine could not finish a script")

// records has what the scripts of one request took from their machine. The key of a script is its
// export, or the member of a ballot. All runs of one script share their inputs.
type records struct {
	now     func() time.Time
	replay  bool
	scripts map[string]*api.Record
	// aborted are the members whose ballots the node did not finish.
	aborted map[string]bool
	// readTables are the scripts that did, in a replay.
	readTables map[string]bool
	// unrecorded: a script asked for an input that its record lacked.
	unrecorded map[string]bool
}

// recording returns an engine for one request.
func (e *Engine) recording() *Engine {
	one := *e
	one.records = &records{
		now:     func() time.Time { return time.Unix(0, 0) },
		scripts: map[string]*api.Record{}, aborted: map[string]bool{},
		readTables: map[string]bool{}, unrecorded: map[string]bool{},
	}
	if e.Node != nil && e.Node.Now != nil {
		one.records.now = e.Node.Now
	}
	return &one
}

// Replaying returns an engine that runs the scripts of one entry again, with the inputs that the
// entry records. Earlier releases recorded none: their scripts see the assumed time.
func (e *Engine) Replaying(inputs map[string]tables.ScriptInputs, assumed time.Time) *Engine {
	one := e.recording()
	r := one.records
	r.now, r.replay = func() time.Time { return assumed }, true
	for script, in := range inputs {
		r.of(script).Inputs = api.Inputs{
			Time: in.Time, Seed: in.Seed, Results: in.Results, WholeValues: in.WholeValues,
		}
		if in.Aborted {
			r.aborted[script] = true
		}
	}
	return one
}

// Assumed reports whether a script of a replay needed an input that the entry does not record.
func (e *Engine) Assumed() bool { return len(e.records.unrecorded) > 0 }

// GeneratedKey reports whether carrying out the proposal generated a key, which no entry records.
func (e *Engine) GeneratedKey() bool { return e.records.of("apply").Usage.Secret }

// of returns the record of a script.
func (r *records) of(script string) *api.Record {
	if r.scripts[script] == nil {
		r.scripts[script] = &api.Record{
			Now: r.now, Replay: r.replay, KeepsSecrets: script == "apply",
		}
	}
	return r.scripts[script]
}

// abortedBallots returns the members of the aborted ballots, in byte order.
func (r *records) abortedBallots() []string { return slices.Sorted(maps.Keys(r.aborted)) }

// write adds the inputs to the entry. Most scripts have none, and most entries get no row.
func (r *records) write(tx *kv.Tx) error {
	row := map[string]tables.ScriptInputs{}
	for script, record := range r.scripts {
		switch in := record.Inputs; {
		case r.aborted[script]:
			row[script] = tables.ScriptInputs{Aborted: true}
		case in.Time != nil || in.Seed != nil || in.Results != nil || in.WholeValues:
			row[script] = tables.ScriptInputs{
				Time: in.Time, Seed: in.Seed, Results: in.Results, WholeValues: in.WholeValues,
			}
		}
	}
	if len(row) == 0 {
		return nil
	}
	return tables.Inputs.Put(tx, row)
}
