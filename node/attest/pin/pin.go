// Package pin lets a client insist that a service stays what it was: the code that its nodes run,
// the versions below that code, and the service's key. A client verifies a service once and stores
// a Pin. From then on it talks only to nodes that match.
package pin

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"concordat/ledger/keys"
	"concordat/node/attest"
	"concordat/node/client"
)

// Pin describes the expected service.
type Pin struct {
	// Service has the service's certificate in PEM, its authority's, which outlasts recoveries, or
	// both. Only their keys count, not their dates.
	Service string `json:"service_certificate"`
	Code    []Code `json:"code"`
	// App is the digest of the JavaScript application, "" for none: see CheckApp and AllowsApp.
	App string `json:"app,omitempty"`
}

// Code is code that nodes may run.
type Code struct {
	Format      attest.Format `json:"format"`
	Measurement string        `json:"measurement"`
	HostData    string        `json:"host_data,omitempty"`
	// CPUID is the kind of processor, and TCB the least versions below the code.
	CPUID string `json:"cpuid,omitempty"`
	TCB   string `json:"tcb,omitempty"`
	Debug bool   `json:"debug,omitempty"`
	// On Azure's virtual machines the paravisor is named as members list it, with its least
	// version, and there is no measurement.
	DID  string `json:"did,omitempty"`
	Feed string `json:"feed,omitempty"`
	SVN  uint64 `json:"svn,omitempty"`
	// FirmwareOnly tells the reader of a pin that the measurement does not cover the program.
	FirmwareOnly bool `json:"firmware_only,omitempty"`
}

// Of returns the code that verified evidence is about.
func Of(c *attest.Claims) Code {
	code := Code{Format: c.Format, Measurement: c.Measurement, HostData: c.HostData, Debug: c.Debug}
	if c.TCB != nil {
		code.CPUID, code.TCB = c.TCB.CPUID, c.TCB.Lowest()
	}
	if c.Format == attest.FormatAzureSNP && c.UVM != nil {
		code.Measurement, code.DID, code.Feed = "", c.UVM.DID, c.UVM.Feed
		code.SVN, _ = strconv.ParseUint(c.UVM.SVN, 10, 64) // the verifier wrote a number
	}
	code.FirmwareOnly = c.FirmwareOnly
	return code
}

// Add adds the code of a node to the pin, unless it is covered already.
func (p *Pin) Add(c *attest.Claims) error {
	err := p.Allows(c)
	if errors.Is(err, ErrOther) {
		p.Code, err = append(p.Code, Of(c)), nil
	}
	return err
}

// errUnmeasuredKernel means that the measurement would be the same with any other kernel.
var errUnmeasuredKernel = errors.New("the firmware of this machine did not measure the kernel, so it can be any kernel: nodes of a service do not run there")

// ErrOther means that the service does not match the pin.
var ErrOther = errors.New("the service does not match the pin")

// Allows reports whether a node with these claims may serve.
func (p *Pin) Allows(c *attest.Claims) error {
	if c.Machine != nil && !c.Machine.Booted() {
		return errUnmeasuredKernel
	}
	got := Of(c)
	if slices.ContainsFunc(p.Code, func(want Code) bool { return want.covers(got) }) {
		return nil
	}
	code := got.Measurement
	if got.DID != "" {
		code = fmt.Sprintf("of paravisor %s %d (ID key %.24s)", got.Feed, got.SVN, got.DID)
	}
	return fmt.Errorf("%w: code %.100s on %s, host data %s, versions %s", ErrOther, code,
		got.Format, orNone(got.HostData), orNone(got.TCB))
}

func orNone(s string) string {
	if s == "" {
		return "none"
	}
	return s
}

func (c Code) covers(got Code) bool {
	return c.Format == got.Format && c.Measurement == got.Measurement &&
		c.HostData == got.HostData && c.Debug == got.Debug &&
		c.DID == got.DID && c.Feed == got.Feed && c.SVN <= got.SVN &&
		c.CPUID == got.CPUID && meetsMinTCB(got.TCB, c.TCB)
}

// meetsMinTCB compares versions, which are sequences of one-byte numbers.
func meetsMinTCB(got, minimum string) bool {
	g, err := hex.DecodeString(got)
	l, bad := hex.DecodeString(minimum)
	if err != nil || bad != nil || len(g) != len(l) {
		return false
	}
	for i := range g {
		if g[i] < l[i] {
			return false
		}
	}
	return true
}

// Parse reads a stored pin.
func Parse(text []byte) (*Pin, error) {
	p := &Pin{}
	if err := json.Unmarshal(text, p); err != nil {
		return nil, fmt.Errorf("this is not the pin of a service: %w", err)
	}
	if _, err := keys.ParseCertsPEM([]byte(p.Service)); err != nil || len(p.Code) == 0 {
		return nil, errors.New("this is not the pin of a service: it needs service_certificate and code")
	}
	digest, _ := hex.DecodeString(p.App)
	if p.App != "" && (len(digest) != sha256.Size || hex.EncodeToString(digest) != p.App) {
		return nil, errors.New("the app of a pin is 64 hex digits in lower case: see `concordat app digest`")
	}
	return p, nil
}

// Verify checks the evidence of a node: its platform must have signed it, and it must be about the
// key that the node proved to have. Without such a proof it must be about the node's id.
func Verify(v attest.Verifier, e *client.Evidence) (*attest.Claims, error) {
	c, err := v.Verify(&attest.Evidence{
		Format: attest.Format(e.Format), Quote: e.Quote, Endorsements: e.Endorsements,
		UVMEndorsements: e.UVMEndorsements,
	})
	if err != nil {
		return nil, err
	}
	if e.Key != nil && !c.BoundTo(e.Key) {
		return nil, errors.New("the evidence is about another node's key")
	}
	if e.Key == nil && hex.EncodeToString(c.ReportData[:len(attest.ReportData{})]) != e.NodeID {
		return nil, fmt.Errorf("the evidence is not about node %.64s", e.NodeID)
	}
	return c, nil
}

// Demand returns a check for client.Options: the client then talks only to nodes that the pin
// allows. Evidence does not cover App.
func (p *Pin) Demand(v attest.Verifier) func(*client.Evidence) error {
	return func(e *client.Evidence) error {
		c, err := Verify(v, e)
		if err != nil {
			return err
		}
		return p.Allows(c)
	}
}
