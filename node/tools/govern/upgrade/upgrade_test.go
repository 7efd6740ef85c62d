package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"concordat/governance/action"
	"concordat/governance/constitution"
	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/node/client"
	"concordat/node/host/config"
	"concordat/node/nodeapi"
	"concordat/node/tools/govern/constitutions"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

var oldCode, newCode = Code{HostData: strings.Repeat("0", 64)}, Code{HostData: strings.Repeat("1", 64)}

func newNode(name string, code Code) *node {
	return &node{
		Progress: nodeapi.Progress{
			ID: strings.Repeat(name, 64), Operator: strings.Repeat(name, 64),
			SilentMillis: new(int64),
		},
		label: name, address: name + ":1", code: code,
	}
}

// newState is a service of this version before an upgrade. Its primary is a.
func newState() *State {
	s := &State{
		Code: newCode, format: tables.QuoteVirtual, constitution: constitution.Development(),
		policy:  &client.JoinPolicy{},
		trusted: []*node{newNode("a", oldCode), newNode("b", oldCode), newNode("c", oldCode)},
	}
	s.policy.Virtual.HostData = []string{oldCode.HostData}
	s.network.Primary, s.network.Replacements = s.trusted[0].ID, &nodeapi.Replacements{Left: 9}
	return s
}

func listed(s *State) { s.policy.Virtual.HostData = []string{oldCode.HostData, newCode.HostData} }

func voted(s *State) {
	listed(s)
	s.voted = &tables.CodeUpgrade{Format: s.format, HostData: newCode.HostData}
}

func allMoved(s *State) {
	for _, n := range s.trusted {
		n.code = newCode
	}
}

func restarted(s *State)  { s.trusted[1].Stopped, s.waiting = true, []*node{newNode("b", newCode)} }
func noRule(s *State)     { s.network.Replacements = nil }
func backwards(s *State)  { s.Code = oldCode }
func onTrial(s *State)    { voted(s); allMoved(s); s.trialEnds = time.Unix(1e9, 0).UTC() }
func endTrial(s *State)   { s.endTrial, s.trialDays = true, new(0) }
func longTrial(s *State)  { s.trialDays = new(30) }
func unattended(s *State) { s.unattended = true }

// nextNames returns the actions of the next vote, whose arguments must be valid.
func (s *State) nextNames(t *testing.T) string {
	var names []string
	for _, a := range s.nextActions() {
		names = append(names, a.Name)
		if fault := action.Find(a.Name).Check(fixture.Must(json.Marshal(a.Args))(t)); fault != nil {
			t.Errorf("%s: %+v", a.Name, fault)
		}
	}
	return strings.Join(names, " ")
}

func TestTheNextVote(t *testing.T) {
	type changes = []func(*State)
	const begin, seat = "add_virtual_host_data set_code_upgrade", "transition_node_to_trusted remove_node"
	const drop = "remove_virtual_host_data remove_code_upgrade"
	olderRules := func(s *State) {
		s.constitution = constitution.Join(
			append(constitution.Files()[:10], constitution.Virtual()))
	}
	for name, c := range map[string]struct {
		changes
		want string
	}{
		"the only one":             {nil, begin},
		"without a rule":           {changes{noRule}, begin + " set_node_replacement"},
		"with few uses left":       {changes{func(s *State) { s.network.Replacements.Left, s.rule = 2, args{"uses": 9} }}, begin + " set_node_replacement"},
		"without virtual actions":  {changes{func(s *State) { s.constitution = constitution.Default() }}, "set_constitution"},
		"a restart needs none":     {changes{voted, restarted}, ""},
		"unless there is no rule":  {changes{voted, restarted, noRule}, seat + " set_node_replacement"},
		"or the row differs":       {changes{voted, restarted, func(s *State) { s.waiting[0].WaitsBecause = "let members trust it" }}, seat},
		"the drop needs none":      {changes{voted, allMoved}, ""},
		"unless none was voted":    {changes{listed, allMoved}, "remove_virtual_host_data"},
		"given up at once":         {changes{voted, backwards}, drop},
		"given up later":           {changes{voted, backwards, func(s *State) { s.trusted[1].code = newCode }}, "set_code_upgrade"},
		"a second upgrade":         {changes{voted, func(s *State) { s.Code.HostData = strings.Repeat("2", 64) }}, begin},
		"a trial needs none":       {changes{onTrial}, ""},
		"its end":                  {changes{onTrial, endTrial, noRule}, drop},
		"its end before it begins": {changes{voted, endTrial}, "set_code_upgrade"},
		"another length":           {changes{onTrial, longTrial}, "set_code_upgrade"},
		"the same length":          {changes{onTrial, func(s *State) { s.trialDays = new(7) }}, ""},
		"nothing to do":            {changes{backwards, noRule}, ""},
		"unattended":               {changes{backwards, unattended}, "set_recovery_approval set_certificate_authority"},

		"an old constitution":        {changes{olderRules}, "add_virtual_host_data set_constitution"},
		"its second vote":            {changes{listed}, "set_code_upgrade"},
		"no rule: a vacant seat":     {changes{voted, noRule, restarted, func(s *State) { s.vacant, s.trusted = s.trusted[1:2], s.trusted[:1] }}, seat},
		"no rule: a stranger waits":  {changes{voted, noRule, restarted, func(s *State) { s.waiting[0].Operator = "" }}, ""},
		"no rule: at another host":   {changes{voted, noRule, restarted, func(s *State) { s.waiting[0].address = "x:1" }}, ""},
		"no rule: other code waits":  {changes{voted, noRule, restarted, func(s *State) { s.waiting[0].code = oldCode }}, ""},
		"no rule: unknown code":      {changes{voted, noRule, restarted, func(s *State) { s.waiting[0].code = Code{} }}, ""},
		"no rule: the old one lives": {changes{voted, noRule, restarted, func(s *State) { s.trusted[1].Stopped = false }}, ""},
	} {
		s := newState()
		for _, change := range c.changes {
			change(s)
		}
		fixture.Equal(t, s.nextNames(t), c.want, name)
	}
}

func TestEachPlatformHasOneVote(t *testing.T) {
	digest := strings.Repeat("ab", 48)
	for format, c := range map[tables.QuoteFormat]struct {
		Code
		want string
	}{
		tables.QuoteSNP:      {Code{digest, digest[:64]}, "add_snp_measurement add_snp_host_data"},
		tables.QuoteAzureSNP: {Code{"", digest[:64]}, "add_snp_host_data"},
		tables.QuoteSGX:      {Code{digest[:64], ""}, "add_node_code"},
		tables.QuoteTDX:      {Code{digest, ""}, "add_node_code"},
	} {
		s := newState()
		s.format, s.Code, s.constitution = format, c.Code, constitution.Default()
		fixture.Equal(t, s.nextNames(t), c.want+" set_code_upgrade")
		// Without operators, no rule and no guess gives a seat to a node on hardware.
		noRule(s)
		restarted(s)
		s.trusted[1].Operator, s.waiting[0].Operator, s.waiting[0].code = "", "", c.Code
		fixture.Equal(t, s.nextNames(t), c.want+" set_code_upgrade")
		fixture.Contains(t, s.DescribeStepsLeft()[1], "node replace --old bbbb")
	}
}

func TestThePlanMovesDeadNodesFirstAndThePrimaryLast(t *testing.T) {
	s := newState()
	s.trusted[2].Stopped, s.auto = true, true
	for i, want := range []string{"gov upgrade --host-data 1111", "c:1, which is down", "Restart b", "a:1 with the new program, as after a reboot (`concordat up`", "a trial of 7 days"} {
		fixture.Contains(t, s.DescribeStepsLeft()[i], want)
	}
	s.trusted, s.network.Approval = s.trusted[:2], &nodeapi.ApprovalRule{}
	fixture.Contains(t, s.DescribeStepsLeft()[1], "Restart b", "pauses the service")
	s.auto = false
	fixture.Contains(t, s.DescribeStepsLeft()[1], "beside b at b:1, with command.type Join")
	s.constitution = constitution.Default()
	fixture.Contains(t, s.DescribeStepsLeft()[1], "only the new constitution")
}

func TestThePlanStopsNoNodeBeforeAStuckOneKeepsUp(t *testing.T) {
	s := newState()
	stuck := s.trusted[2]
	stuck.Stalled = &nodeapi.Stall{Part: "disk", Disables: true}
	fixture.Contains(t, s.DescribeStepsLeft()[1], "Restart c")
	stuck.code = s.Code
	fixture.Contains(t, s.DescribeStepsLeft()[1], "Restart no other node until c", "(disk)")
}

func TestTargetCode(t *testing.T) {
	program := fixture.Save(t, "program", "abc")
	const digest = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
	for _, c := range []struct {
		on          tables.QuoteFormat
		given, want Code
	}{
		{tables.QuoteVirtual, Code{}, Code{"", digest}},
		{tables.QuoteVirtual, Code{digest, ""}, Code{}},
		{tables.QuoteSNP, Code{}, Code{}},
		{tables.QuoteSNP, Code{strings.ToUpper(digest), digest}, Code{digest, digest}},
		{tables.QuoteSGX, Code{digest[:8], ""}, Code{}},
		{tables.QuoteTDX, Code{"", digest}, Code{}},
	} {
		got, err := (&State{format: c.on}).targetProgram(&Request{Code: c.given, Program: program})
		_, misused := errors.AsType[RequestError](err)
		if misused != (c.want == Code{}) || err == nil && got.Code != c.want {
			t.Errorf("%s, %+v: %v, %v", c.on, c.given, got, err)
		}
	}
	s := newState()
	voted(s)
	fixture.Fails(t, fixture.Err(s.targetProgram(&Request{Program: program + "2"})), os.ErrNotExist)
	fixture.Equal(t, fixture.Must(s.targetProgram(&Request{}))(t).Code, newCode)

	onTrial(s)
	own := fixture.Must(measureProgram(""))(t).Code
	fixture.Equal(t, fixture.Must(s.targetProgram(&Request{}))(t).Code, own,
		"a fix during the trial")
	fixture.Equal(t, fixture.Must(s.targetProgram(&Request{EndTrial: true}))(t).Code, newCode)
	s.policy.Virtual.HostData[0] = own.HostData
	for _, n := range s.trusted {
		n.program.Version = "10.0.0"
	}
	fixture.Equal(t, fixture.Must(s.targetProgram(&Request{}))(t).Code, newCode,
		"the old program asks")
	for _, r := range []Request{
		{EndTrial: true, Code: oldCode}, {TrialDays: new(-1)}, {TrialDays: new(366)},
	} {
		fixture.Fails(t, fixture.Err(s.targetProgram(&r)), "trial")
	}
	s = newState()
	fixture.Equal(t, fixture.Must(s.targetProgram(&Request{EndTrial: true}))(t).Code, oldCode)
	s.trusted[1].code = newCode
	fixture.Fails(t, fixture.Err(s.targetProgram(&Request{EndTrial: true})), "no upgrade")
}

func TestAProgramThatLacksAFeatureInUseIsRefused(t *testing.T) {
	s := newState()
	s.features = []string{"of_a_later_release"}
	fixture.Check(t, s.checkFeatures()) // the new program is not known
	fixture.Contains(t, strings.Join(s.Notes(), " "), "uses of_a_later_release", "gets no seat")
	s.support = features.Own("1.0.0")
	fixture.Fails(t, s.checkFeatures(), "1.0.0, and lacks of_a_later_release")
	s.trusted[1].program.Lacks = s.features // an earlier primary let that in
	fixture.Check(t, s.checkFeatures())
	fixture.Contains(t, strings.Join(s.Notes(), " "), "WARNING: the program of b")
}

func TestTheFileOfAProgramThatIsTooOldIsRefused(t *testing.T) {
	names := features.OfOldestPeer().Features
	older := tables.NodesInfo + strings.Join(names[:len(names)-1], "")
	_, err := newState().targetProgram(&Request{Program: fixture.Save(t, "program", older)})
	fixture.Fails(t, err, "program is of a release before "+features.OldestPeer)
	fixture.Equal(t, errors.As(err, new(UnsupportedError)), true)

	gap := strings.Repeat(".", 32<<10-len(older)-5) // the last name spans two writes
	previous := fixture.Save(t, "program", older+gap+names[len(names)-1])
	fixture.Equal(t, fixture.Must(measureProgram(previous))(t).note, "")
}

func TestAServiceThatIsTooOldIsRefused(t *testing.T) {
	flags := pki.Flags(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"ccf_version":"ccf-7.0.0-concordat-0.6.0"}`)
	})
	c := fixture.Must(client.New(
		client.Options{URL: flags[1], ServiceCert: fixture.File(t, flags[3])}))(t)
	defer c.Close()
	_, err := Fetch(t.Context(), c, &Request{Code: newCode})
	fixture.Fails(t, err, "upgrade to "+features.OldestPeer+" first")
	fixture.Equal(t, errors.As(err, new(UnsupportedError)), true)
}

func TestTheTrialOfThePreviousReleaseMustEndFirst(t *testing.T) {
	next := Code{HostData: strings.Repeat("2", 64)}
	for name, c := range map[string]struct {
		version   string // of the voted code
		target    Code
		isRefused bool
	}{
		"the next upgrade":           {features.OldestPeer, next, true},
		"the end of the trial":       {features.OldestPeer, newCode, false},
		"giving the upgrade up":      {features.OldestPeer, oldCode, false},
		"a fix during today's trial": {"99.0.0", next, false},
	} {
		s := newState()
		onTrial(s)
		s.Code, s.trusted[0].program.Version = c.target, c.version
		fixture.Equal(t, s.checkLastTrial() != nil, c.isRefused, name)
		s.voted = nil
		fixture.Check(t, s.checkLastTrial())
	}
}

func TestThePlanShowsTheWayBack(t *testing.T) {
	s := newState()
	fixture.Contains(t, strings.Join(s.Notes(), " "), "listed for 7 days", "--end-trial")
	voted(s)
	fixture.Contains(t, strings.Join(s.Notes(), " "), "gone back", "--host-data "+oldCode.HostData)
	onTrial(s)
	fixture.Contains(t, strings.Join(s.Notes(), " "), "on trial until 2001-09-09 01:46 UTC")
	fixture.Equal(t, len(s.DescribeStepsLeft()), 0)

	s = newState()
	longTrial(s)
	fixture.Contains(t, string(s.NextProposal()), `"trial_days":30`)
	s.constitution = strings.ReplaceAll(s.constitution, "trial_days", "days")
	fixture.Equal(t, s.beginUpgrade()[0].Args["trial_days"], nil)
	fixture.Contains(t, strings.Join(s.Notes(), " "), "takes no --trial-days")
}

func TestCodeThatIsGivenUpHasNoTrial(t *testing.T) {
	fix := Code{HostData: strings.Repeat("2", 64)}
	for name, c := range map[string]struct {
		target Code
		days   *int
		want   int
	}{
		"the way back":        {oldCode, nil, 0},
		"with a trial":        {oldCode, new(3), 3},
		"the upgrade itself":  {newCode, nil, tables.DefaultTrialDays},
		"a fix, on its trial": {fix, nil, tables.DefaultTrialDays},
	} {
		s := newState()
		onTrial(s)
		s.voted.OldHostData, s.trialDays = []string{oldCode.HostData}, c.days
		s.setTarget(program{Code: c.target})
		fixture.Equal(t, s.plannedTrialDays(), c.want, name)
		fixture.Equal(t, strings.Contains(string(s.NextProposal()), `"trial_days":0`), c.want == 0, name)
	}
}

func TestUnattendedConfig(t *testing.T) {
	const form = `{"network": {"node_to_node_interface": {"bind_address": "127.0.0.1:%d"},
	"rpc_interfaces": {"main": {"bind_address": "127.0.0.1:8000"},
	"public": {"bind_address": "127.0.0.1:8002", "enabled_operator_features": []}}}, "ledger": {"directory": "data/ledger"},
	"command": {"type": "Join", "join": {"target_rpc_address": "127.0.0.1:8001"}}}`
	for platform, sealed := range map[string]string{"virtual": "data/sealed", "snp": "data/sealed", "tdx": ""} {
		text, _, err := UnattendedConfig(fmt.Appendf(nil, form, 9000), platform)
		fixture.Check(t, err)
		n, _, _ := config.Read(text)
		fixture.Equal(t, n.Command.Type+" "+n.Output.Sealed, "Auto "+sealed)
		fixture.Equal(t, n.Attestation.VirtualSealingKey != "", platform == "virtual")
		fixture.Equal(t, strings.Count(string(text), "LedgerChunkRead"), 1)
		_, changed, _ := UnattendedConfig(text, platform)
		fixture.Equal(t, len(changed), 0)
	}
	_, _, err := UnattendedConfig(fmt.Appendf(nil, form, 0), "snp")
	fixture.Fails(t, err, "a port other than 0")
	_, _, err = UnattendedConfig(fmt.Appendf(nil, form, 9000), "")
	fixture.Fails(t, err, "--platform")
}

// Scripts take the node from that line, and run it with --submit.
func TestEachRestartHasTheLineThatReplacesItsNode(t *testing.T) {
	for _, change := range []func(*State){voted, noRule, restarted} {
		s := newState()
		change(s)
		var lines []string
		for _, step := range s.Plan() {
			if step.Who == ByOperators {
				line := strings.Join(step.Commands, ";")
				lines = append(lines, strings.TrimSuffix(line, step.Node))
			}
		}
		fixture.Equal(t, strings.Join(lines, ""), strings.Repeat("concordat node replace --old ", 3))
	}
}

func TestANewFormOfTheQueryIsAnnounced(t *testing.T) {
	today := constitution.Default()
	older := strings.ReplaceAll(today, "raw_query", "")
	next := &constitutions.Completed{Text: today}
	fixture.Contains(t, strings.Join(DescribeConstitution(older, next), " "), "decode_query")
	fixture.Equal(t, len(DescribeConstitution(today, next)), 0)
}

func TestAConstitutionThatThrowsIsLeftAsItIs(t *testing.T) {
	s := &State{constitution: constitution.Join(constitution.Files()[:4]) + "readCeiling();"}
	fixture.Equal(t, len(s.updateConstitution()), 0)
	fixture.Equal(t, len(s.possible(act("set_user", nil))), 1)
	fixture.Equal(t, len(s.possible(act(setUpgrade, nil))), 0)
}
