package audit

import (
	"cmp"
	"encoding/json"
	"slices"
)

// Virtual is the platform that protects nothing.
const Virtual = "virtual"

// VirtualWarning is what a reader must know of a ledger that a virtual node could write.
const VirtualWarning = "the virtual platform protects nothing from the operator, " +
	"who could read private data and sign anything as the service"

// platformNames has the platforms by the format of their evidence.
var platformNames = map[string]string{
	"Insecure_Virtual": Virtual, "OE_SGX_v1": "SGX", "AMD_SEV_SNP_v1": "SEV-SNP",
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
	if quote := node.Evidence.Quote; quote != nil && *quote == "" {
		name = Virtual // no evidence at all, whatever format it names
	}
	r.addPlatform(name)
}

func (r *Report) addPlatform(name string) {
	if !slices.Contains(r.Platforms, name) {
		r.Platforms = append(r.Platforms, name)
	}
}
