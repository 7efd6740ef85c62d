// registers.go compares the registers in evidence with a manifest. It verifies nothing.

package acceptance

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"concordat/node/attest"
	"concordat/node/attest/azure"
	"concordat/node/attest/dcap"
	"concordat/node/attest/snp"
	"concordat/node/client"
	"concordat/node/tools/enclave/image"
)

// Register is a value that a machine measured, in hexadecimal digits.
type Register struct {
	Name      string `json:"name"`
	Predicted string `json:"predicted"`
	Measured  string `json:"measured"`
}

var formats = map[image.Target]attest.Format{
	image.SNP: attest.FormatSNP, image.TDX: attest.FormatTDX, image.Azure: attest.FormatAzureSNP,
}

// predictRegisters returns those that the manifest has, and evidence of its target shows.
func predictRegisters(m *image.Manifest) map[string]string {
	if m.For == image.SNP {
		return map[string]string{"launch_digest": m.Measurement, "host_data": strings.Repeat("0", 64)}
	}
	predicted := map[string]string{}
	for name, value := range m.Registers {
		if strings.HasPrefix(name, "pcr") == (m.For == image.Azure) {
			predicted[name] = value
		}
	}
	if m.For == image.TDX && len(predicted) > 0 {
		zeros := strings.Repeat("0", 96)
		predicted["rtmr3"], predicted["mrservicetd"] = zeros, zeros
	}
	return predicted
}

func parseRegisters(target image.Target, quote []byte) (map[string][]byte, error) {
	switch target {
	case image.SNP:
		r, err := snp.ParseReport(quote)
		if err != nil {
			return nil, err
		}
		return map[string][]byte{"launch_digest": r.Measurement[:], "host_data": r.HostData[:]}, nil
	case image.Azure:
		chain, err := azure.ParseChain(quote)
		if err != nil {
			return nil, err
		}
		pcr2, pcr4, pcr9 := chain.PCR(2), chain.PCR(4), chain.PCR(9)
		return map[string][]byte{"pcr2": pcr2[:], "pcr4": pcr4[:], "pcr9": pcr9[:]}, nil
	}
	q, err := dcap.ParseQuote(quote)
	if err != nil {
		return nil, err
	}
	if q.TD == nil {
		return nil, errors.New("the quote is not that of a TDX machine")
	}
	registers := map[string][]byte{"mrtd": q.TD.MRTD[:], "mrservicetd": q.TD.ServiceTD[:]}
	for i := range q.TD.RTMR {
		registers[fmt.Sprint("rtmr", i)] = q.TD.RTMR[i][:]
	}
	return registers, nil
}

func (c *check) checkRegisters(e *client.Evidence) error {
	predicted := predictRegisters(c.Manifest)
	if len(predicted) == 0 {
		return notChecked("the manifest has only their digest, the measurement")
	}
	if want := formats[c.Manifest.For]; attest.Format(e.Format) != want {
		return fmt.Errorf("the node is on the platform %.40q, not on %s", e.Format, want)
	}
	measured, err := parseRegisters(c.Manifest.For, e.Quote)
	if err != nil {
		return err
	}
	names, wrong := slices.Sorted(maps.Keys(predicted)), ""
	for _, name := range names {
		r := Register{name, predicted[name], fmt.Sprintf("%x", measured[name])}
		c.report.Registers = append(c.report.Registers, r)
		if r.Measured != r.Predicted {
			wrong += fmt.Sprintf("\n    %s is %s, not %s", name, r.Measured, r.Predicted)
		}
	}
	if wrong != "" {
		return errors.New("the machine measured something else than the manifest describes" + wrong)
	}
	compared := strings.Join(names, ", ")
	if predicted["mrtd"] != "" && c.Manifest.MemoryMiB == 0 {
		compared += "; but --like copied mrtd and rtmr0 from a quote, so you trust that machine's host"
	}
	return heldBecause(compared)
}
