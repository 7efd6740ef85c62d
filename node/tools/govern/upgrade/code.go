package upgrade

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/node/attest/azure"
	"concordat/node/client"
	"concordat/node/tools/govern/consortium"
)

// Code identifies a program as the evidence of its nodes does. A part that is not known is "".
type Code struct {
	Measurement string `json:"measurement,omitempty"`
	HostData    string `json:"host_data,omitempty"`
}

// matches reports whether a node with other code runs this, as far as this is known.
func (c Code) matches(other Code) bool {
	return (c.Measurement == "" || c.Measurement == other.Measurement) &&
		(c.HostData == "" || c.HostData == other.HostData)
}

// codeList is a list of one part of the code that may join.
type codeList struct {
	action, argument string // the action without add_ or remove_
	keys             func(*client.JoinPolicy) []string
}

var (
	virtualHosts = &codeList{"virtual_host_data", "host_data",
		func(p *client.JoinPolicy) []string { return p.Virtual.HostData }}
	snpHosts = &codeList{"snp_host_data", "host_data",
		func(p *client.JoinPolicy) []string { return slices.Sorted(maps.Keys(p.SNP.HostData)) }}
	snpMeasurements = &codeList{"snp_measurement", "measurement",
		func(p *client.JoinPolicy) []string { return p.SNP.Measurements }}
	intelCode = &codeList{"node_code", "code_id",
		func(p *client.JoinPolicy) []string { return p.SGX.Measurements }}
)

// add returns the action that lists a key, unless it is listed or "".
func (l *codeList) add(p *client.JoinPolicy, key string) []consortium.Step {
	if key == "" || slices.Contains(l.keys(p), key) {
		return nil
	}
	a := args{l.argument: key}
	if l == snpHosts {
		a["security_policy"] = ""
	}
	return act("add_"+l.action, a)
}

// removeOthers returns the actions that leave only one key, unless that is "".
func (l *codeList) removeOthers(p *client.JoinPolicy, key string) (list []consortium.Step) {
	if key == "" {
		return nil
	}
	for _, other := range l.keys(p) {
		if other != key {
			list = append(list, act("remove_"+l.action, args{l.argument: other})...)
		}
	}
	return list
}

// platform says how members name the code that may join.
type platform struct {
	name                   string    // as set_code_upgrade has it
	measurements, hostData *codeList // nil if members do not name that part
}

// All programs on the virtual platform have the same measurement.
var platforms = map[tables.QuoteFormat]platform{
	tables.QuoteVirtual:  {"virtual", nil, virtualHosts},
	tables.QuoteSNP:      {"snp", snpMeasurements, snpHosts},
	tables.QuoteAzureSNP: {"azure-snp", nil, snpHosts},
	tables.QuoteSGX:      {"sgx", intelCode, nil},
	tables.QuoteTDX:      {"tdx", intelCode, nil},
}

// parseCode reads the code from evidence that the service has verified.
func parseCode(format tables.QuoteFormat, measurement string, raw []byte) (c Code) {
	n := tables.NodeInfo{
		CodeDigest: measurement, QuoteInfo: tables.QuoteInfo{Format: format, Quote: raw},
	}
	if format == tables.QuoteAzureSNP {
		chain, err := azure.ParseChain(raw)
		if err != nil {
			return c
		}
		n.CodeDigest = chain.HostData()
	}
	c.Measurement, c.HostData = n.Code()
	return c
}

// RequestError says that a request does not fit the service's platform.
type RequestError string

func (e RequestError) Error() string { return string(e) }

// targetProgram returns the program that a request names. If it names none, see impliedProgram.
func (s *State) targetProgram(r *Request) (program, error) {
	c := program{Code: Code{strings.ToLower(r.Measurement), strings.ToLower(r.HostData)}}
	on, isVoted := s.platform(), s.voted != nil && s.voted.Format == s.format
	switch {
	case r.EndTrial && (c.Code != Code{} || r.Program != "" || r.TrialDays != nil || r.Unattended):
		return c, RequestError("--end-trial is about the upgrade in force: name no code and no other option")
	case r.EndTrial && !isVoted:
		return s.runningProgram()
	case r.TrialDays != nil && (*r.TrialDays < 0 || *r.TrialDays > maxTrialDays):
		return c, RequestError(fmt.Sprintf("a trial lasts from 0 to %d days", maxTrialDays))
	case c.Measurement != "" && on.measurements == nil:
		return c, RequestError("--measurement is not for nodes on the platform " + on.name + ": name the program's file, or --host-data")
	case c.HostData != "" && on.hostData == nil:
		return c, RequestError("--host-data is not for nodes on the platform " + on.name + ": name --measurement")
	case !isDigest(c.Measurement) || !isDigest(c.HostData):
		return c, RequestError("the new code is named by 64 or 96 hex digits: copy all that `concordat attest check` prints")
	case c.Code != Code{}:
		return c, nil
	case r.Program == "":
		return s.impliedProgram(r, isVoted)
	case s.format != tables.QuoteVirtual:
		return c, s.askForCode()
	}
	return measureProgram(r.Program)
}

// runningProgram returns the code of all trusted nodes.
func (s *State) runningProgram() (program, error) {
	if len(s.trusted) == 0 || s.isMixed() {
		return program{}, RequestError("members have voted for no upgrade, and the nodes run different code: name the one to keep, with --trial-days 0")
	}
	return program{Code: s.trusted[0].code}, nil
}

// isDigest accepts "", and SHA-256 and SHA-384 in hex.
func isDigest(text string) bool {
	b, err := hex.DecodeString(text)
	return err == nil && (len(b) == 0 || len(b) == 32 || len(b) == 48)
}
