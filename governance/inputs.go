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

// scriptRecords has what the scripts of one request took from their machine. The key of a script is
// its export, or the member of a ballot. All runs of one script share their inputs.
type scriptRecords struct {
	now       func() time.Time
	replaying bool
	scripts   map[string]*api.Record
	// aborted are the members whose ballots the node did not finish.
	aborted map[string]bool
	// readTables are the scripts that read a table.
	readTables map[string]bool
	// missingInputs: a script asked for an input that its record lacked.
	missingInputs map[string]bool
}

// withNewRecords returns an engine for one request.
func (e *Engine) withNewRecords() *Engine {
	engine := *e
	engine.records = &scriptRecords{
		now:     func() time.Time { return time.Unix(0, 0) },
		scripts: map[string]*api.Record{}, aborted: map[string]bool{},
		readTables: map[string]bool{}, missingInputs: map[string]bool{},
	}
	if e.Node != nil && e.Node.Now != nil {
		engine.records.now = e.Node.Now
	}
	return &engine
}

// ForReplay returns an engine that runs the scripts of one entry again, with the inputs that the
// entry records. Earlier releases recorded none: their scripts see the assumed time.
func (e *Engine) ForReplay(inputs map[string]tables.ScriptInputs, assumed time.Time) *Engine {
	engine := e.withNewRecords()
	r := engine.records
	r.now, r.replaying = func() time.Time { return assumed }, true
	for script, in := range inputs {
		r.forScript(script).Inputs = api.Inputs{
			Time: in.Time, Seed: in.Seed, Results: in.Results, WholeValues: in.WholeValues,
		}
		if in.Aborted {
			r.aborted[script] = true
		}
	}
	return engine
}

// AssumedInputs reports whether a script of a replay needed an input that the entry does not
// record.
func (e *Engine) AssumedInputs() bool { return len(e.records.missingInputs) > 0 }

// GeneratedKey reports whether carrying out the proposal generated a key, which no entry records.
func (e *Engine) GeneratedKey() bool { return e.records.forScript("apply").Usage.Secret }

// forScript returns the record of a script.
func (r *scriptRecords) forScript(script string) *api.Record {
	if r.scripts[script] == nil {
		r.scripts[script] = &api.Record{
			Now: r.now, Replay: r.replaying, KeepsSecrets: script == "apply",
		}
	}
	return r.scripts[script]
}

// abortedBallots returns the members of the aborted ballots, in byte order.
func (r *scriptRecords) abortedBallots() []string { return slices.Sorted(maps.Keys(r.aborted)) }

// writeInputs adds the inputs to the entry. Most scripts have none, and most entries get no row.
func (r *scriptRecords) writeInputs(tx *kv.Tx) error {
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
