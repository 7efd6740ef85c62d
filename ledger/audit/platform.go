package audit

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"slices"

	"concordat/ledger/firmware"
)

// Virtual is the platform that protects nothing.
const Virtual = "virtual"

// VirtualWarning is what a reader must know of a ledger that a virtual node could write.
const VirtualWarning = "the virtual platform protects nothing from the operator, " +
	"who could read private data and sign anything as the service"

// FirmwareOnly is SEV-SNP with a measurement that is known not to cover the program.
const FirmwareOnly = firmware.Platform

// FirmwareOnlyWarning is what a reader must know of a ledger that such a node could write.
const FirmwareOnlyWarning = "the evidence covers only a cloud's firmware, not the program: " +
	"the operator could run any, read private data and sign anything as the service"

const sevSNP = "SEV-SNP"

// platformNames has the platforms by the format of their evidence.
var platformNames = map[string]string{
	"Insecure_Virtual": Virtual, "OE_SGX_v1": "SGX", "AMD_SEV_SNP_v1": sevSNP,
	"INTEL_TDX_v1": "TDX", "AZURE_SNP_vTPM_v1": "SEV-SNP on Azure",
}

// UnknownPlatform stands for evidence of an unfamiliar format, and for the nodes of a missing
// beginning.
const UnknownPlatform = "unknown"

// notePlatform records the platform in the row of a trusted node.
func (r *Report) notePlatform(row []byte) {
	var node struct {
		Evidence struct {
			Format string  `json:"format"`
			Quote  *string `json:"quote"`
		} `json:"quote_info"`
	}
	_ = json.Unmarshal(row, &node) // an unfamiliar form is an unknown platform, and no finding
	name := cmp.Or(platformNames[node.Evidence.Format], UnknownPlatform)
	switch quote := node.Evidence.Quote; {
	case quote == nil:
	case *quote == "":
		name = Virtual // no evidence at all, whatever format it names
	case name == sevSNP:
		report, _ := base64.StdEncoding.DecodeString(*quote) // what is no report shows no sign
		if firmware.IsAllThatIsMeasured(report) {
			name = FirmwareOnly
		}
	}
	r.addPlatform(name)
}

func (r *Report) addPlatform(name string) {
	if !slices.Contains(r.Platforms, name) {
		r.Platforms = append(r.Platforms, name)
	}
}
