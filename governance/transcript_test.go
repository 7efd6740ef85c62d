package governance_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"concordat/governance"
	"concordat/governance/auth"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// Plays the meetings of a consortium: who proposes and votes what, and the results. Commands:
//
//	genesis threshold=N members=(…) [keyless=(…)] [owners=(…)]   found the service
//	sign                                            sign the state
//	activate NAME…                                  update and acknowledge the digest
//	meet NAME [keyless]                             somebody with a certificate appears
//	propose by=NAME [as=P1] [at=SECONDS]            input: the proposal, with $NAME.cert and the like filled in
//	vote by=NAME on=P1                              input: yes, no or the text of a ballot
//	withdraw by=NAME on=P1
//	proposals | table NAME [KEY] | members | shares | console | flags
//	join NAME…                                      nodes ask to join
//	nodes | service                                 the nodes and their status, and the certificates
//	recover node=NAME                               the nodes are gone: entries after the last signature are lost, NAME continues
//	fail-over                                       another node is primary from here on
//	share by=NAME [wrong] [of=NAME] [path=NAME]     a member submits its share from the ledger
//	finish                                          the nodes have read the private ledger, and the primary opens the service
//	secrets | status | identities                   the secrets of the nodes, and the status and identities on the ledger
func TestTranscripts(t *testing.T) {
	datadriven.Walk(t, "testdata/transcripts", func(t *testing.T, path string) {
		w := newWorld(t)
		s := &transcript{world: w, proposals: map[string]string{}}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			w.t = t
			command, ok := commands[d.Cmd]
			if !ok {
				t.Fatalf("%s: no command %q", d.Pos, d.Cmd)
			}
			return strings.TrimRight(w.replaceIDsWithNames(command(s, d)), "\n") + "\n"
		})
		s.audit(t)
		s.auditHistory(t)
	})
}

// transcript is one transcript being played.
type transcript struct {
	*world
	proposals map[string]string // from a proposal's name in the transcript to its id
	shares    string
	lost      lostService
}

var commands = map[string]func(*transcript, *datadriven.TestData) string{
	"genesis":    (*transcript).genesisCmd,
	"sign":       func(s *transcript, _ *datadriven.TestData) string { s.sign(); return "ok" },
	"activate":   (*transcript).activateCmd,
	"meet":       (*transcript).meetCmd,
	"propose":    (*transcript).proposeCmd,
	"vote":       (*transcript).voteCmd,
	"withdraw":   (*transcript).withdrawCmd,
	"ack":        (*transcript).ackCmd,
	"proposals":  (*transcript).proposalsCmd,
	"table":      (*transcript).tableCmd,
	"members":    (*transcript).membersCmd,
	"shares":     (*transcript).sharesCmd,
	"join":       (*transcript).joinCmd,
	"nodes":      (*transcript).nodesCmd,
	"service":    (*transcript).serviceCmd,
	"recover":    (*transcript).recoverCmd,
	"fail-over":  func(s *transcript, _ *datadriven.TestData) string { s.view++; return "ok" },
	"share":      (*transcript).shareCmd,
	"finish":     (*transcript).finishCmd,
	"secrets":    (*transcript).secretsCmd,
	"identities": (*transcript).identitiesCmd,
	"status":     (*transcript).statusCmd,
	"flags": func(s *transcript, _ *datadriven.TestData) string {
		return fmt.Sprintf("%d chunks, %d snapshots", s.flags.chunks, s.flags.snapshots)
	},
	"console": func(s *transcript, _ *datadriven.TestData) string {
		defer s.console.Reset()
		return s.console.String()
	},
}

// outcome returns the text for an answer in a transcript.
func (s *transcript) outcome(p *governance.Proposal, err error) string {
	var refused *governance.Error
	var denied *auth.Refused
	switch {
	case errors.As(err, &refused):
		return string(refused.Code) + ": " + withoutTrace(refused.Message)
	case errors.As(err, &denied):
		return "not authenticated: " + denied.Reason
	case err != nil:
		return "error: " + err.Error()
	case p == nil:
		return "nothing"
	}
	out := fmt.Sprintf("%s, %d ballots", p.Info.State, len(p.Info.Ballots))
	if p.Info.FinalVotes == nil {
		return out
	}
	var lines []string
	for id, yes := range p.Info.FinalVotes {
		lines = append(lines, fmt.Sprintf("%s: %t", s.replaceIDsWithNames(id), yes))
	}
	for id, f := range p.Info.VoteFailures {
		lines = append(lines, fmt.Sprintf("%s: failed: %s", s.replaceIDsWithNames(id), f.Reason))
	}
	sort.Strings(lines)
	return strings.Join(append([]string{out}, lines...), "\n")
}

// withoutTrace removes stack traces, because their line numbers may change.
func withoutTrace(s string) string {
	if head, _, found := strings.Cut(s, "-----BEGIN"); found {
		return head + "…" // certificates differ from run to run
	}
	s, _, _ = strings.Cut(s, "\nTrace: ")
	s, _, _ = strings.Cut(s, "    at ")
	return strings.TrimRight(s, "\n ")
}

func (s *transcript) genesisCmd(d *datadriven.TestData) string {
	var threshold uint64
	d.MaybeScanArgs(s.t, "threshold", &threshold)
	var withKey, keyless []string
	for _, a := range d.CmdArgs {
		switch a.Key {
		case "members":
			withKey = a.Vals
		case "keyless":
			keyless = a.Vals
		case "owners":
			for _, name := range a.Vals {
				s.owners[name] = true
			}
		}
	}
	return s.outcomeOf(s.genesis(threshold, withKey, keyless))
}

func (s *transcript) outcomeOf(err error) string {
	if err != nil {
		return s.outcome(nil, err)
	}
	return "ok"
}

func (s *transcript) activateCmd(d *datadriven.TestData) string {
	for _, a := range d.CmdArgs {
		digest, err := s.update(a.Key)
		if err == nil {
			err = s.ack(a.Key, digest)
		}
		if err != nil {
			return s.outcomeOf(err)
		}
	}
	return "ok"
}

func (s *transcript) ackCmd(d *datadriven.TestData) string {
	var by string
	d.ScanArgs(s.t, "by", &by)
	return s.outcomeOf(s.world.ack(by, strings.TrimSpace(d.Input)))
}

func (s *transcript) meetCmd(d *datadriven.TestData) string {
	s.addPerson(d.CmdArgs[0].Key, !d.HasArg("keyless"))
	return "ok"
}

func (s *transcript) expandNames(text string) string {
	text = strings.ReplaceAll(text, "$service.cert", quote(s.cert))
	text = strings.ReplaceAll(text, "$previous.cert", quote(s.lost.cert))
	for name, p := range s.people { // before nodes and proposals, which may have the same names
		text = strings.ReplaceAll(text, "$"+name+".id", quote(p.id))
	}
	for id, name := range s.names {
		text = strings.ReplaceAll(text, "$"+name+".id", quote(id))
	}
	for name, p := range s.people {
		text = strings.ReplaceAll(text, "$"+name+".cert", quote(string(p.cert)))
		text = strings.ReplaceAll(text, "$"+name+".key", quote(p.encryptionKey(s.t)))
	}
	return text
}

func (s *transcript) proposeCmd(d *datadriven.TestData) string {
	var by, as string
	s.clock++
	at := s.clock
	d.ScanArgs(s.t, "by", &by)
	d.MaybeScanArgs(s.t, "as", &as)
	d.MaybeScanArgs(s.t, "at", &at)
	p, err := s.propose(by, at, s.expandNames(d.Input))
	if p != nil && as != "" {
		s.proposals[as] = p.ID
		s.names[p.ID] = as
	}
	return s.outcome(p, err)
}

func (s *transcript) proposalArg(d *datadriven.TestData) string {
	var on string
	d.ScanArgs(s.t, "on", &on)
	if id, ok := s.proposals[on]; ok {
		return id
	}
	return strings.Repeat("f", 64)
}

func (s *transcript) voteCmd(d *datadriven.TestData) string {
	var by string
	d.ScanArgs(s.t, "by", &by)
	ballot := strings.TrimSpace(d.Input)
	switch ballot {
	case "yes":
		ballot = yes
	case "no":
		ballot = no
	}
	return s.outcome(s.vote(by, s.proposalArg(d), ballot))
}

func (s *transcript) withdrawCmd(d *datadriven.TestData) string {
	var by string
	d.ScanArgs(s.t, "by", &by)
	return s.outcome(s.withdraw(by, s.proposalArg(d)))
}

// withNewestState runs f on the newest state.
func (s *transcript) withNewestState(f func(tx *kv.Tx)) {
	tx := s.store.Begin()
	defer tx.Release()
	f(tx)
}

func (s *transcript) proposalsCmd(*datadriven.TestData) string {
	var lines []string
	s.withNewestState(func(tx *kv.Tx) {
		fixture.Check(s.t, tables.ProposalsInfo.Each(tx,
			func(id string, info tables.ProposalInfo) bool {
				lines = append(lines, fmt.Sprintf("%s by %s: %s", s.replaceIDsWithNames(id),
					info.ProposerID, info.State))
				return true
			}))
	})
	return cmp.Or(sorted(lines), "none")
}

// tableCmd shows a table of public:ccf.gov, or with a full name any table.
func (s *transcript) tableCmd(d *datadriven.TestData) string {
	name := d.CmdArgs[0].Key
	if !strings.HasPrefix(name, "public:") {
		name = "public:ccf.gov." + name
	}
	var lines []string
	s.withNewestState(func(tx *kv.Tx) {
		tables.Bytes{Name: name}.Each(tx, func(key string, value []byte) bool {
			if key == string(tables.Z8) {
				key = "*"
			}
			text := string(value)
			if text == string(tables.Z8) {
				text = "*"
			}
			lines = append(lines, s.replaceIDsWithNames(key)+" = "+
				strconv.Quote(abridge(s.replaceIDsWithNames(text))))
			return true
		})
	})
	return cmp.Or(sorted(lines), "empty")
}

const longest = 200

func abridge(s string) string {
	for {
		head, rest, found := strings.Cut(s, "-----BEGIN ")
		_, tail, ended := strings.Cut(rest, "-----END ")
		if !found || !ended {
			break
		}
		_, tail, _ = strings.Cut(tail, "-----")
		s = head + "PEM" + strings.TrimPrefix(strings.TrimPrefix(tail, `\n`), "\n")
	}
	if len(s) > longest {
		return s[:longest] + "…"
	}
	return s
}

func (s *transcript) membersCmd(*datadriven.TestData) string {
	var lines []string
	s.withNewestState(func(tx *kv.Tx) {
		fixture.Check(s.t, tables.Members.Each(tx, func(id string, m tables.MemberInfo) bool {
			lines = append(lines, fmt.Sprintf("%s: %s, %s", s.replaceIDsWithNames(id), m.Status,
				m.EffectiveRole(tables.MemberKeys.Has(tx, id))))
			return true
		}))
	})
	return sorted(lines)
}

func sorted(lines []string) string {
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
