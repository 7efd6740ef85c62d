package operate

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"concordat/node/attest"
	"concordat/node/attest/azure"
	"concordat/node/attest/snp"
	"concordat/node/attest/virtual"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
)

// CodeIdentity identifies a program as the evidence of its nodes does. A part that is not known is
// "".
type CodeIdentity struct {
	Measurement string `json:"measurement,omitempty"`
	HostData    string `json:"host_data,omitempty"`
}

// matches reports whether a node with other code runs this, as far as this is known.
func (c CodeIdentity) matches(other CodeIdentity) bool {
	return (c.Measurement == "" || c.Measurement == other.Measurement) &&
		(c.HostData == "" || c.HostData == other.HostData)
}

// platformActions says how members name the code that may join on one platform.
type platformActions struct {
	name string
	// measurement and hostData are the suffixes of the actions that add and remove a part of the
	// code, with the argument for it; "" if members do not name that part.
	measurement, hostData string
	hostDataArgs          string // further arguments of the action that adds host data
	trustedCode           func(p *client.JoinPolicy) (measurements, hosts []string)
}

// actionsByPlatform has the platforms that a service can run on. All programs on the virtual one
// have the same measurement.
var actionsByPlatform = map[attest.Format]*platformActions{
	attest.FormatVirtual: {
		"the virtual platform", "", "virtual_host_data host_data=", "",
		func(p *client.JoinPolicy) ([]string, []string) { return nil, p.Virtual.HostData },
	},
	attest.FormatSNP: {
		"AMD SEV-SNP", "snp_measurement measurement=", "snp_host_data host_data=",
		" security_policy=",
		func(p *client.JoinPolicy) ([]string, []string) {
			return p.SNP.Measurements, slices.Sorted(maps.Keys(p.SNP.HostData))
		},
	},
	attest.FormatAzureSNP: {
		"Azure's virtual machines", "", "snp_host_data host_data=", " security_policy=",
		func(p *client.JoinPolicy) ([]string, []string) {
			return nil, slices.Sorted(maps.Keys(p.SNP.HostData))
		},
	},
	attest.FormatSGX: {"Intel SGX", "node_code code_id=", "", "", trustedIntelCode},
	attest.FormatTDX: {"Intel TDX", "node_code code_id=", "", "", trustedIntelCode},
}

func trustedIntelCode(p *client.JoinPolicy) ([]string, []string) { return p.SGX.Measurements, nil }

// fetchRunningCode returns the platform of a service's nodes, and the code of each. The service
// verified their evidence when they joined. Here it only tells them apart.
func fetchRunningCode(ctx context.Context,
	c *client.Client) (*platformActions, map[string]CodeIdentity,
	error) {
	var answer struct {
		Quotes []struct {
			ID          string        `json:"node_id"`
			Format      attest.Format `json:"format"`
			Measurement string        `json:"measurement"`
			Raw         []byte        `json:"raw"`
		}
	}
	if err := c.GetJSON(ctx, "/node/quotes", &answer); err != nil {
		return nil, nil, err
	}
	seenFormats, code := map[attest.Format]bool{}, map[string]CodeIdentity{}
	for _, q := range answer.Quotes {
		seenFormats[q.Format] = true
		code[q.ID] = CodeIdentity{q.Measurement, parseHostData(q.Format, q.Raw)}
	}
	formats := slices.Sorted(maps.Keys(seenFormats))
	if len(formats) != 1 || actionsByPlatform[formats[0]] == nil {
		return nil, nil,
			fmt.Errorf("the nodes run on several platforms (%q), and a plan is for one: upgrade the nodes of each as docs/OPERATE.md says", formats)
	}
	return actionsByPlatform[formats[0]], code, nil
}

// parseHostData reads the host data from evidence, "" if there is none.
func parseHostData(format attest.Format, raw []byte) string {
	switch format {
	case attest.FormatVirtual:
		if c, err := (virtual.Verifier{}).Verify(&attest.Evidence{
			Format: format, Quote: raw,
		}); err == nil {
			return c.HostData
		}
	case attest.FormatSNP:
		if r, err := snp.ParseReport(raw); err == nil {
			return hex.EncodeToString(r.HostData[:])
		}
	case attest.FormatAzureSNP:
		if chain, err := azure.ParseChain(raw); err == nil {
			return chain.HostData()
		}
	}
	return ""
}

// targetCode returns the code of the new program: what the flags say, or on the virtual platform
// the digest of the file.
func (f *planFlags) targetCode(platform *platformActions, program string) (CodeIdentity, error) {
	c := CodeIdentity{strings.ToLower(f.measurement), strings.ToLower(f.hostData)}
	switch {
	case c.Measurement != "" && platform.measurement == "":
		return c, cmdutil.Usagef("--measurement is not for nodes on %s: name the program's file, or --host-data", platform.name)
	case c.HostData != "" && platform.hostData == "":
		return c, cmdutil.Usagef("--host-data is not for nodes on %s: name --measurement",
			platform.name)
	case c != CodeIdentity{}:
		return c, nil
	case platform != actionsByPlatform[attest.FormatVirtual]:
		return c, cmdutil.Usagef("the nodes run on %s, where a file does not tell what members must trust: name --measurement or --host-data, as `concordat attest check` prints them", platform.name)
	}
	return measureProgram(program)
}

// measureProgram returns the code of a program on the virtual platform.
func measureProgram(program string) (CodeIdentity, error) {
	file, err := os.Open(program)
	if err != nil {
		return CodeIdentity{}, err
	}
	defer func() { _ = file.Close() }() // only read
	p, err := virtual.New(file)
	if err != nil {
		return CodeIdentity{}, err
	}
	e, err := p.Attest(attest.ReportData{})
	if err != nil {
		return CodeIdentity{}, err
	}
	return CodeIdentity{HostData: e.HostData}, nil
}
