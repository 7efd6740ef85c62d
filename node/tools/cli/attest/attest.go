// Package attest has the commands that verify evidence: recorded in files, shown by a running
// service, or stored on a ledger.
package attest

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/node/attest"
	"concordat/node/attest/azure"
	"concordat/node/attest/snp"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/nodeevidence"
)

type app struct{ *cmdutil.App }

// Command returns `concordat attest`.
func Command(base *cmdutil.App) *cobra.Command {
	a := app{base}
	return cmdutil.Group(cobra.Command{
		Use: "attest", Short: "Verify what code and machine a node runs on",
		Example: "  concordat attest check --format snp --evidence report.bin --collateral chain.pem\n" +
			"  concordat attest verify https://127.0.0.1:8000 --pin service.pin.json",
	}, a.checkCmd(), a.verifyCmd())
}

// claimsView is attest.Claims in its printed form.
type claimsView struct {
	Format      attest.Format  `json:"format"`
	Measurement string         `json:"measurement"`
	HostData    string         `json:"host_data,omitempty"`
	ReportData  string         `json:"report_data,omitempty"`
	Debug       bool           `json:"debug"`
	TCB         *tcbClaims     `json:"tcb,omitempty"`
	Status      string         `json:"tcb_status,omitempty"`
	Advisories  []string       `json:"advisories,omitempty"`
	Expires     *time.Time     `json:"expires,omitempty"`
	Enclave     *enclaveClaims `json:"enclave,omitempty"`
	Machine     *machineClaims `json:"machine,omitempty"`
	UVM         *uvmClaims     `json:"uvm,omitempty"`
	// FirmwareOnly means that the measurement is known not to cover the program.
	FirmwareOnly bool `json:"firmware_only,omitempty"`

	weaknesses []string
}

type tcbClaims struct {
	CPUID   string   `json:"cpuid"`
	Version string   `json:"version"`
	Launch  string   `json:"launch_version,omitempty"` // if it is another one
	Flaws   []string `json:"flaws,omitempty"`          // of AMD's firmware
}

type enclaveClaims struct {
	Signer    string `json:"signer"`
	ProductID uint16 `json:"product_id"`
	SVN       uint16 `json:"security_version"`
}

type machineClaims struct {
	MRTD      string    `json:"mrtd"`
	RTMR      [4]string `json:"rtmr"`
	ServiceTD string    `json:"service_td"`
}

type uvmClaims struct {
	DID  string `json:"did"`
	Feed string `json:"feed"`
	SVN  string `json:"svn"`
}

func newClaimsView(c *attest.Claims) *claimsView {
	out := &claimsView{
		Format: c.Format, Measurement: c.Measurement, HostData: c.HostData, Debug: c.Debug,
		Status: c.Status, Advisories: c.Advisories, FirmwareOnly: c.FirmwareOnly,
		weaknesses: nodeevidence.Weaknesses(c),
	}
	if c.ReportData != [64]byte{} { // an endorsement alone has none
		out.ReportData = fmt.Sprintf("%x", c.ReportData)
	}
	if !c.Expires.IsZero() {
		out.Expires = &c.Expires
	}
	if t := c.TCB; t != nil {
		out.TCB = &tcbClaims{t.CPUID, t.Version, t.Launch, nodeevidence.FirmwareFlaws(c)}
	}
	if e := c.Enclave; e != nil {
		out.Enclave = &enclaveClaims{e.Signer, e.ProductID, e.SVN}
	}
	if m := c.Machine; m != nil {
		out.Machine = &machineClaims{m.MRTD, m.RTMR, m.ServiceTD}
	}
	if u := c.UVM; u != nil {
		out.UVM = &uvmClaims{u.DID, u.Feed, u.SVN}
	}
	return out
}

// writeText prints the values that people compare.
func (c *claimsView) writeText(w io.Writer) {
	line := func(name, text string) {
		if text != "" {
			fmt.Fprintf(w, "  %-12s %s\n", name, text)
		}
	}
	line("platform", string(c.Format))
	line("measurement", c.Measurement)
	line("host data", c.HostData)
	line("report data", c.ReportData)
	if c.Debug {
		line("DEBUG", "the operator can read the memory of this code")
	}
	if m := c.Machine; m != nil && !(&attest.MachineClaims{RTMR: m.RTMR}).Booted() {
		line("ANY KERNEL",
			"the firmware did not measure it: the operator can start another under the same measurement")
	}
	if c.FirmwareOnly {
		line("ANY PROGRAM",
			"the measurement covers only a cloud's firmware: every program there has the same one")
	}
	if e := c.Enclave; e != nil {
		line("enclave", fmt.Sprintf("signer %s, product %d, security version %d", e.Signer,
			e.ProductID, e.SVN))
	}
	if u := c.UVM; u != nil {
		line("machine by", fmt.Sprintf("%s, %s, version %s", u.DID, u.Feed, u.SVN))
		line("", describeEndorser(c.Format, (*attest.UVMClaims)(u)))
	}
	if t := c.TCB; t != nil {
		line("versions", t.Version+" on "+t.CPUID)
		line("at launch", t.Launch)
		if len(t.Flaws) > 0 {
			line("OLD FIRMWARE", "the host may be able to read or change this code: "+
				strings.Join(t.Flaws, ", "))
		}
	}
	line("status", strings.Join(append([]string{c.Status}, c.Advisories...), " "))
	if c.Expires != nil {
		line("until", c.Expires.UTC().Format(time.RFC3339))
	}
}

// describeEndorser returns what a reader must know about the builder of a machine; "" for nothing.
func describeEndorser(format attest.Format, u *attest.UVMClaims) string {
	switch {
	case format == attest.FormatAzureSNP:
		if err := azure.CheckParavisor(u); err != nil {
			return err.Error()
		}
		return "the measurement is the paravisor's: compare the host data with that of `concordat image build`"
	case !snp.IsMicrosoftUVM(u):
		return "this is not Microsoft, and anybody can endorse a machine: check that you trust this issuer"
	}
	return ""
}
