package dcap

// Enclave is the processor's report about an SGX enclave.
type Enclave struct {
	MiscSelect [4]byte
	Attributes [16]byte
	MREnclave  [32]byte // digest of the code
	MRSigner   [32]byte // digest of the author's key
	ProductID  uint16
	SVN        uint16 // security version, set by the author
	ReportData [64]byte
}

// Attributes, in their first byte.
const (
	attributeInit   = 1 << 0
	attributeDebug  = 1 << 1
	attributeMode64 = 1 << 2
)

// Debug reports whether the operator can read the enclave's memory.
func (e *Enclave) Debug() bool { return e.Attributes[0]&attributeDebug != 0 }

// IsInitialized64Bit reports whether the processor runs the code as written, in 64-bit mode. The
// operator can choose that at the start, and the measurement stays the same.
func (e *Enclave) IsInitialized64Bit() bool {
	const both = attributeInit | attributeMode64
	return e.Attributes[0]&both == both
}

// parseEnclave reads a report of enclaveSize bytes (Intel SDM, table 38-21).
func parseEnclave(raw []byte) Enclave {
	r, e := &fieldReader{b: raw}, Enclave{}
	r.readBytes(16) // CPUSVN: the certificate of the processor's key gives its meaning
	copy(e.MiscSelect[:], r.readBytes(4))
	r.readBytes(28)
	copy(e.Attributes[:], r.readBytes(16))
	copy(e.MREnclave[:], r.readBytes(32))
	r.readBytes(32)
	copy(e.MRSigner[:], r.readBytes(32))
	r.readBytes(96)
	e.ProductID, e.SVN = r.readUint16(), r.readUint16()
	r.readBytes(60)
	copy(e.ReportData[:], r.readBytes(64))
	return e
}

// TD is the TDX module's report about a virtual machine.
type TD struct {
	// versions of the TDX module and its loader when the machine was started
	SVN          [16]byte
	SVNNow       [16]byte // the same at the time of the quote; TDX 1.0 does not report it
	ModuleSigner [48]byte // MRSIGNERSEAM
	ModuleAttr   [8]byte  // SEAMATTRIBUTES
	Attributes   [8]byte
	MRTD         [48]byte // digest of the machine's initial content: its firmware
	// chosen by the operator at the start, for example a digest of the configuration
	MRConfigID     [48]byte
	RTMR           [4][48]byte
	ReportData     [64]byte
	ServiceTD      [48]byte // digest of the machines that may migrate this one
	ServiceTDKnown bool     // TDX 1.0 does not report it
}

const (
	untrustedDebug      = 0xff   // TUD, the first byte of the attributes
	attributeMigratable = 1 << 5 // of the fourth byte: bit 29
)

// Debug reports whether the operator can read the machine's memory.
func (t *TD) Debug() bool { return t.Attributes[0]&untrustedDebug != 0 }

// Migratable reports whether another machine may get a copy of this one's memory.
func (t *TD) Migratable() bool { return t.Attributes[3]&attributeMigratable != 0 }

// Relaunched returns the machine as it would be if it were started again: a host can replace its
// TDX module below running machines. It is nil if nothing would change.
func (t *TD) Relaunched() *TD {
	if !t.ServiceTDKnown || t.SVNNow == t.SVN {
		return nil
	}
	relaunched := *t
	relaunched.SVN = t.SVNNow
	return &relaunched
}

// parseTD reads a report of td10Size or td15Size bytes.
func parseTD(raw []byte) *TD {
	r, t := &fieldReader{b: raw}, &TD{}
	copy(t.SVN[:], r.readBytes(16))
	r.readBytes(48) // MRSEAM: signer and version of the module are checked instead
	copy(t.ModuleSigner[:], r.readBytes(48))
	copy(t.ModuleAttr[:], r.readBytes(8))
	copy(t.Attributes[:], r.readBytes(8))
	r.readBytes(8) // XFAM
	copy(t.MRTD[:], r.readBytes(48))
	copy(t.MRConfigID[:], r.readBytes(48))
	r.readBytes(96) // MROWNER, MROWNERCONFIG
	for i := range t.RTMR {
		copy(t.RTMR[i][:], r.readBytes(48))
	}
	copy(t.ReportData[:], r.readBytes(64))
	if len(r.b) > 0 {
		copy(t.SVNNow[:], r.readBytes(16)) // TEE_TCB_SVN2
		copy(t.ServiceTD[:], r.readBytes(48))
		t.ServiceTDKnown = true
	}
	return t
}
