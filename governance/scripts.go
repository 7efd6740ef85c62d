package governance

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
)

// constitutionName is what stack traces call the constitution.
const constitutionName = tables.Constitution + "[0]"

// scriptError tells a script that failed from a call that could not be made.
func scriptError(err error) (*api.ScriptError, bool) {
	var s *api.ScriptError
	return s, errors.As(err, &s)
}

// tooLong is the reason of every script that ran out of time.
const tooLong = "Operation took too long to complete."

// reason is what members read about a script that failed.
func reason(s *api.ScriptError) string {
	if s.TimedOut {
		return tooLong
	}
	return s.Reason
}

// each is what a script may take longer for each byte of the proposal: it parses it.
const each = 250 * time.Nanosecond

// Scripts are limited in steps, so that a replay stops them at the same point. A step is a branch
// or a call. Limits of time remain as a backstop, because a built-in function can take long without
// a step.
const (
	// fastStepTime replaces api.StepTime for scripts that must be able to do whatever fitted into
	// their time in CCF and earlier releases.
	fastStepTime = 5 * time.Nanosecond
	// replaySlowdown is how much slower than a node the machine of a replay may be.
	replaySlowdown = 10
)

// limitsFor returns the limits of a script that parses this proposal.
func (e *Engine) limitsFor(tx *kv.Tx, text string) api.Limits {
	l := e.scriptLimits(tx)
	l.Time += time.Duration(len(text)) * each
	l.Steps = uint64(l.Time / fastStepTime)
	return l
}

// run calls one export, with the inputs that the request has under key. Scripts that may write get
// the actions of a.
func (e *Engine) run(ctx context.Context, tx *kv.Tx, key string, s api.Script, args []any,
	a api.NodeActions, limits api.Limits) (api.Value, error) {
	r := e.records
	host := &api.Host{
		Tx: tx, Access: api.GovRO, SNP: e.SNP, Log: e.Log, Record: r.of(key),
		Touch: func(string, string, []byte) { r.readTables[key] = true },
	}
	if a != nil {
		if e.Node.Limit != nil {
			a = e.Node.Limit(tx, a)
		}
		host.Access, host.Node = api.GovRW, a
	}
	if r.replay {
		limits.Time, limits.Most = limits.Time*replaySlowdown, limits.Most*replaySlowdown
	}
	v, err := e.Scripts.Run(ctx, s, args, host, limits)
	if stopped := ctx.Err(); stopped != nil {
		// the caller gave up: that is no fault of the script, and no reason to count it as one
		return v, stopped
	}
	if host.Record.Usage.Unrecorded {
		r.unrecorded[key] = true
	}
	if _, failed := scriptError(err); err != nil && !failed && r.replay {
		return v, fmt.Errorf("%w: %w", ErrNoVerdict, err)
	}
	if err == nil {
		err = tx.Err()
	}
	return v, err
}

// scriptLimits are the service's options where they are more generous than the
// defaults: no choice of options may make governance itself impossible.
func (e *Engine) scriptLimits(tx *kv.Tx) api.Limits {
	l := api.DefaultLimits
	row, ok := tx.Map(tables.JSRuntimeOptions).Get(tables.Z8)
	if !ok {
		return l
	}
	o, err := tables.ParseRuntimeOptions(row)
	if err != nil {
		err = &tables.RowError{Table: tables.JSRuntimeOptions, Key: string(tables.Z8), Err: err}
	}
	o = orDefault(e, o, err)
	l.HeapBytes = max(l.HeapBytes, tables.Whole(o.MaxHeapBytes, 0))
	l.StackBytes = max(l.StackBytes, tables.Whole(o.MaxStackBytes, 0))
	const maxMilliseconds = uint64(24 * time.Hour / time.Millisecond)
	l.Time = max(l.Time, time.Duration(min(tables.Whole(o.MaxExecutionTimeMS, 0),
		maxMilliseconds))*time.Millisecond)
	return l
}

// constitution calls one export of the constitution in force.
func (e *Engine) constitution(ctx context.Context, tx *kv.Tx, export string, args []any,
	a api.NodeActions, fields ...string) (api.Value, error) {
	text, ok, err := tables.ConstitutionText.Get(tx)
	if err != nil {
		return api.Value{}, err
	}
	if !ok {
		return api.Value{}, refuse(Internal,
			"No constitution is set - proposals cannot be evaluated")
	}
	if e.records == nil { // a preview
		e = e.recording()
	}
	proposal, _ := args[0].(string)
	v, err := e.run(ctx, tx, export, api.Script{
		Name: constitutionName, Source: text, Export: export, Fields: fields,
	}, args, a, e.limitsFor(tx, proposal))
	if aborted := e.records.of(export).Usage.Aborted; aborted && e.records.replay {
		return v, ErrNoVerdict
	} else if aborted && err == nil && !refuses(export, v) {
		// it caught the error, which a replay would not get
		return v, &api.ScriptError{TimedOut: true}
	}
	if s, ok := scriptError(err); ok && s.Load {
		return v, notLoaded(constitutionName, s)
	}
	return v, err
}

// refuses reports whether a result is that of validate for an invalid proposal.
func refuses(export string, v api.Value) bool {
	return export == "validate" && !v.Fields["valid"].Truthy
}

// Governs returns an error for a constitution that does not compile or lacks a function. With such
// a constitution, members could never decide anything, not even to replace it. Governs calls each
// function once, on empty tables, and ignores the results.
func Governs(ctx context.Context, text string) error {
	store := kv.NewMemory()
	defer store.Close()
	tx := store.Begin()
	defer tx.Release()
	scripts := api.NewScripts()
	defer scripts.Close()
	for _, export := range []string{"validate", "resolve", "apply"} {
		script := api.Script{Name: "constitution", Source: text, Export: export}
		_, err := scripts.Run(ctx, script, []any{"{}", "", ""},
			&api.Host{Tx: tx, Access: api.GovRO}, api.DefaultLimits)
		if s, ok := scriptError(err); ok && s.Load {
			return fmt.Errorf("nobody could govern by it: %s", reason(s))
		}
	}
	return nil
}

// notLoaded reports a module that does not compile or lacks its export. What the
// compiler says is left out, as CCF leaves it out. A module that does not end
// while it loads would hang CCF, which therefore has no words for it.
func notLoaded(name string, s *api.ScriptError) error {
	const compile = "Failed to compile "
	if s.TimedOut {
		return refuse(Internal, "Failed to execute %s: %s", name, reason(s))
	}
	if strings.HasPrefix(s.Reason, compile) {
		return refuse(Internal, "%s%s", compile, name)
	}
	return refuse(Internal, "%s", s.Reason)
}

// Validate asks the constitution whether the text is a proposal at all.
func (e *Engine) Validate(ctx context.Context, tx *kv.Tx, proposal string) error {
	v, err := e.constitution(ctx, tx, "validate", []any{proposal}, nil, "valid", "description")
	if s, ok := scriptError(err); ok {
		return refuse(Internal, "Failed to execute validation: %s %s", reason(s), s.Trace)
	}
	if err != nil {
		return err
	}
	if v.Kind != "object" && v.Kind != "function" {
		return refuse(Internal, "Validation failed to return an object")
	}
	if v.Fields["valid"].Truthy {
		return nil
	}
	description := ""
	if d := v.Fields["description"]; d.Kind == "string" {
		description = d.Text
	}
	return refuse(ProposalFailedToValidate, "Proposal failed to validate: %s", description)
}

// patience is how long somebody who votes waits for the ballot of another member. A
// ballot takes less than a millisecond, or, if it parses the proposal, a small part of
// what it gets for each byte.
func patience(text string) time.Duration {
	return 500*time.Millisecond + time.Duration(len(text))*each
}

// ballotLimits returns the limits of a ballot. Only a member's own new ballot may take as long as
// any script.
func (e *Engine) ballotLimits(tx *kv.Tx, p *Proposal, text, voter string,
	who electorate) api.Limits {
	l := e.limitsFor(tx, text)
	switch {
	case who == everybody, constant(p.Info.Ballots[voter]):
	case voter == p.caster:
		l.Steps = uint64(l.Time / api.StepTime)
	default:
		l.Steps, l.Most = uint64(patience(text)/api.StepTime), 2*patience(text)
	}
	return l
}

// constantBallot matches a plain yes or no, as the tools of members write it.
var constantBallot = regexp.MustCompile(
	`^\s*export\s+function\s+vote\s*\([\w\s,]*\)\s*\{\s*return +(true|false);?\s*\}\s*$`)

// constant reports whether a ballot is a plain yes or no. No node may record that it aborted one.
func constant(ballot string) bool {
	return len(ballot) <= shortBallot && constantBallot.MatchString(ballot)
}

// ballotName is what stack traces call a ballot.
func (p *Proposal) ballotName(voter string) string {
	return tables.ProposalsInfoTable + "[" + p.ID + "].ballots[" + member(voter) + "]"
}

// question is a digest of the arguments of a proposal's ballots.
func question(text, proposer string) ledger.Digest {
	d := sha256.Sum256([]byte(text))
	return sha256.Sum256(append(d[:], proposer...))
}

// vote runs one ballot. A ballot that throws is a failure, not an error. One that
// is no module with a function `vote` is an error when it is cast; if it was such a
// module then and is not any more, because its top level looks at tables, it fails
// alone: otherwise its voter could keep everybody else from voting.
func (e *Engine) vote(ctx context.Context, tx *kv.Tx, p *Proposal, text, voter string,
	who electorate) (yes bool, failure *tables.ScriptFailure, err error) {
	script := api.Script{
		Name:   p.ballotName(voter),
		Source: p.Info.Ballots[voter],
		Export: "vote",
		Case:   &p.question,
	}
	if e.records.aborted[voter] && constant(script.Source) {
		delete(e.records.aborted, voter)
	}
	if e.records.aborted[voter] {
		return false, &tables.ScriptFailure{Reason: tooLong}, nil
	}
	v, err := e.run(ctx, tx, voter, script, []any{text, p.Info.ProposerID}, nil,
		e.ballotLimits(tx, p, text, voter, who))
	if u := e.records.of(voter).Usage; (u.Aborted || u.OutOfHeap) && !e.records.replay {
		err = e.abort(voter, script.Source, err)
	}
	if s, ok := scriptError(err); ok {
		if s.Load && !s.TimedOut && !castBefore(tx, p.ID, voter) {
			return false, nil, notLoaded(script.Name, s)
		}
		return false, &tables.ScriptFailure{Reason: reason(s), Trace: s.Trace}, nil
	}
	if err != nil {
		return false, nil, err
	}
	return v.Truthy, nil, nil
}

// abort notes a ballot whose run depended on this machine, and returns its error. Even if it caught
// the error, a replay might get another result. Where the heap ends differs between releases.
func (e *Engine) abort(voter, ballot string, err error) error {
	if constant(ballot) {
		return refuse(Internal, "This node is too busy to count the ballots: try again.")
	}
	e.records.aborted[voter] = true
	if err == nil {
		return &api.ScriptError{Reason: "The ballot ran out of time or memory."}
	}
	return err
}

// castBefore tells whether the ballot is older than the transaction.
func castBefore(tx *kv.Tx, proposalID, voter string) bool {
	row, ok := tx.Map(tables.ProposalsInfoTable).Before([]byte(proposalID))
	if !ok {
		return false
	}
	doc, err := jsondoc.Parse(row)
	if err != nil {
		return false
	}
	_, cast := doc.Get("ballots").Get(voter).Str()
	return cast
}

// failed reports what the constitution did with a proposal that it could not
// decide or carry out. The proposal stays as it was.
func failed(reason, trace string) error {
	if trace == "" {
		trace = "N/A"
	}
	return refuse(Internal, "%s\nTrace: %s", reason, trace)
}
