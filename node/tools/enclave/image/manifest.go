package image

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"concordat/ledger/base/jsondoc"
)

const (
	manifestVersion = 1
	// ProposalMember is the member of a proposal that has the manifest.
	ProposalMember = "machine_image"
	// MaxManifestBytes bounds a manifest, and a proposal with one.
	MaxManifestBytes = 1 << 20
)

// Manifest says what an image was made of, and what machines measure of it. Digests are in
// hexadecimal digits.
type Manifest struct {
	Version     int               `json:"image_format"`
	For         Target            `json:"for"`
	Revision    string            `json:"revision"`
	Compiler    string            `json:"compiler"`
	Settings    string            `json:"compiler_settings"`
	CommandLine string            `json:"command_line"`
	Inputs      map[string]string `json:"inputs"`  // SHA-256
	Outputs     map[string]string `json:"outputs"` // SHA-256, by the name of the file
	// Registers has pcr2, pcr4 and pcr9 for a disk. TDX also has mrtd and rtmr0 to rtmr2, which
	// make up its Measurement.
	Registers map[string]string `json:"registers,omitempty"`
	// DiskRegisters has TDX's rtmr1 and rtmr2 after a start from the disk.
	DiskRegisters map[string]string `json:"disk_registers,omitempty"`
	Measurement   string            `json:"measurement,omitempty"` // SNP and TDX
	HostData      string            `json:"host_data,omitempty"`   // Azure
	// MemoryMiB is the size of the TDX machine, if Measurement is for the image's own firmware.
	MemoryMiB int `json:"memory_mib,omitempty"`
	// DigestsAddress is where the firmware for SEV-SNP expects DigestsFile.
	DigestsAddress uint32 `json:"digests_address,omitempty"`
}

// HasOwnFirmware reports whether the image has Concordat's firmware. Those of earlier releases have
// Debian's or none, and lack the file that only Concordat's reads.
func (m *Manifest) HasOwnFirmware() bool { return m.Outputs[TerminatedCommandLineFile] != "" }

// newManifest returns the part of a manifest that describes the inputs.
func newManifest(in *Inputs) (*Manifest, error) {
	compiler, settings, err := describeProgram(in.Program)
	if err != nil {
		return nil, err
	}
	var drivers []byte // as sha256sum lists them
	for _, d := range in.Drivers {
		drivers = fmt.Appendf(drivers, "%s  %s\n", hexDigest(d.Code), d.Name+driverSuffix)
	}
	inputs := map[string]string{
		"program": hexDigest(in.Program), "kernel": hexDigest(in.Kernel),
		"drivers": hexDigest(drivers), "roots": hexDigest(in.Roots),
	}
	if in.Target != Azure {
		inputs["firmware"] = hexDigest(in.Firmware)
	}
	if in.Target != SNP {
		inputs["stub"] = hexDigest(in.Stub)
	}
	return &Manifest{
		Version: manifestVersion, For: in.Target, Revision: in.Revision, Compiler: compiler,
		Settings: settings, CommandLine: in.CommandLine, Inputs: inputs,
		Outputs: map[string]string{},
	}, nil
}

// ParseManifest parses a manifest.
func ParseManifest(text []byte) (*Manifest, error) {
	var m Manifest
	if len(text) > MaxManifestBytes || jsondoc.Unmarshal(text, &m) != nil || m.Version == 0 {
		return nil, errors.New("it is not the manifest of a machine image")
	}
	if m.Version != manifestVersion || !m.For.Valid() {
		return nil, fmt.Errorf("the image has the format %d for %.20q, which this version of the program does not know",
			m.Version, m.For)
	}
	return &m, nil
}

// listing is an action that lists code.
type listing struct {
	Name string            `json:"name"`
	Args map[string]string `json:"args"`
}

// The actions that list code on confidential machines.
const (
	addMeasurement = "add_snp_measurement"
	addHostData    = "add_snp_host_data"
	addEndorsement = "add_snp_uvm_endorsement"
	addCode        = "add_node_code"
)

func hostDataListing(digest string) listing {
	return listing{addHostData, map[string]string{"host_data": digest, "security_policy": ""}}
}

// listings returns the actions that list the image. What runs below it, such as AMD's firmware or
// Azure's paravisor, is a vote of its own: an update must not set back what members have raised.
func (m *Manifest) listings() []listing {
	switch {
	case m.For == SNP:
		return []listing{
			{addMeasurement, map[string]string{"measurement": m.Measurement}},
			hostDataListing(strings.Repeat("0", 64)),
		}
	case m.For == Azure:
		return []listing{hostDataListing(m.HostData)}
	case m.Measurement != "":
		return []listing{{addCode, map[string]string{"code_id": m.Measurement}}}
	}
	return nil
}

// Proposal returns the proposal that lists the image, or nil for an earlier release's TDX image
// without a measurement. Constitutions read only its actions. The manifest beside them is for
// members.
func (m *Manifest) Proposal() []byte {
	actions := m.listings()
	if actions == nil {
		return nil
	}
	return encodeJSON(map[string]any{"actions": actions, ProposalMember: m})
}

// encodeJSON encodes a value that has only texts and integers, which cannot fail.
func encodeJSON(v any) []byte {
	text, _ := json.MarshalIndent(v, "", "  ")
	return append(text, '\n')
}
