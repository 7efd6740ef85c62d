package dcap

import (
	"crypto/ecdsa"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// TCBInfo has the levels of one kind of processor.
type TCBInfo struct {
	Window
	ID      string `json:"id"` // absent in version 2, which is for SGX only
	Version int    `json:"version"`
	FMSPC   string `json:"fmspc"`
	PCEID   string `json:"pceId"`
	// how levels are compared; 0 is the only way so far
	Type int `json:"tcbType"`
	// older form, before module versions were told apart
	Module     *tdxModule       `json:"tdxModule"`
	Identities []moduleIdentity `json:"tdxModuleIdentities"` // newer form
	Levels     []platformLevel  `json:"tcbLevels"`
}

// tdxModule describes Intel's TDX module.
type tdxModule struct {
	MRSigner       string `json:"mrsigner"`
	Attributes     string `json:"attributes"`
	AttributesMask string `json:"attributesMask"`
}

type moduleIdentity struct {
	tdxModule
	ID     string     `json:"id"`
	Levels []svnLevel `json:"tcbLevels"`
}

type platformLevel struct {
	TCB componentSVNs `json:"tcb"`
	Level
}

const componentCount = 16 // number of versions of a processor, and of a TDX module with its loader

// componentSVNs are the least versions for a level.
type componentSVNs struct {
	sgx, tdx [componentCount]uint8
	pce      uint16
}

// UnmarshalJSON reads versions in either form: TCB info 3 has lists, and TCB info 2 has members
// sgxtcbcomp01svn to sgxtcbcomp16svn.
func (c *componentSVNs) UnmarshalJSON(b []byte) error {
	type component struct{ SVN *uint8 }
	var lists struct {
		SGX []component `json:"sgxtcbcomponents"`
		TDX []component `json:"tdxtcbcomponents"`
		PCE *uint16     `json:"pcesvn"`
	}
	if err := json.Unmarshal(b, &lists); err != nil {
		return err
	}
	if lists.SGX == nil {
		var members map[string]uint16
		if err := json.Unmarshal(b, &members); err != nil {
			return err
		}
		for i := range componentCount {
			n, found := members[fmt.Sprintf("sgxtcbcomp%02dsvn", i+1)]
			svn := uint8(n)
			if !found || uint16(svn) != n {
				return errors.New("a component has no version")
			}
			lists.SGX = append(lists.SGX, component{&svn})
		}
	}
	if lists.PCE == nil || len(lists.SGX) != componentCount ||
		lists.TDX != nil && len(lists.TDX) != componentCount {
		return errors.New("a level does not name all versions")
	}
	c.pce = *lists.PCE
	for dst, from := range map[*[componentCount]uint8][]component{
		&c.sgx: lists.SGX, &c.tdx: lists.TDX,
	} {
		for i, p := range from {
			if p.SVN == nil {
				return errors.New("a component has no version")
			}
			dst[i] = *p.SVN
		}
	}
	return nil
}

// ParseTCBInfo reads TCB info for one kind of quote.
func ParseTCBInfo(text []byte, signer *ecdsa.PublicKey, tee TEE) (*TCBInfo, error) {
	i := &TCBInfo{}
	if err := verifyDocument(text, "tcbInfo", signer, i); err != nil {
		return nil, err
	}
	if i.Version == 2 && i.ID == "" {
		i.ID = SGX.String()
	}
	if i.Version != 2 && i.Version != 3 || i.ID != tee.String() {
		return nil, fmt.Errorf("%w: TCB info about %.16q (version %d), not about %s", ErrDocument,
			i.ID, i.Version, tee)
	}
	if i.Type != 0 {
		return nil, fmt.Errorf("%w: its levels are of type %d, which is not known here", ErrDocument, i.Type)
	}
	return i, nil
}

// Evaluate returns the level of a platform, and of the TDX module that a quote about td names; td
// is nil for SGX.
func (i *TCBInfo) Evaluate(p *Platform, td *TD) (Level, error) {
	var fmspc [6]byte
	var pce [2]byte
	if !decodeHexInto(fmspc[:], i.FMSPC) || !decodeHexInto(pce[:], i.PCEID) ||
		fmspc != p.FMSPC || pce != p.PCEID {
		return Level{},
			fmt.Errorf("the TCB info is about processors %.12q, the quote is by one of %x",
				i.FMSPC, p.FMSPC)
	}
	level, found := i.findPlatformLevel(p, td)
	if !found {
		return Level{},
			errors.New("the platform is older than any that Intel knows: update its firmware")
	}
	if td == nil {
		return level, nil
	}
	module, err := i.findModuleLevel(td)
	if err != nil {
		return Level{}, err
	}
	return level.Combine(module), nil
}

func (i *TCBInfo) findPlatformLevel(p *Platform, td *TD) (Level, bool) {
	for _, l := range i.Levels {
		if p.PCESVN >= l.TCB.pce && meetsMinSVNs(p.Components[:], l.TCB.sgx[:]) &&
			(td == nil || meetsMinTDXSVNs(td, &l.TCB)) {
			return l.Level, true
		}
	}
	return Level{}, false
}

// meetsMinTDXSVNs compares the versions of a TDX module. If the second version is set, it says
// which module this is, and the first is that module's own version. Both are left out then.
func meetsMinTDXSVNs(td *TD, minimum *componentSVNs) bool {
	from := 0
	if td.SVN[1] > 0 {
		from = 2
	}
	return meetsMinSVNs(td.SVN[from:], minimum.tdx[from:])
}

func meetsMinSVNs(have, minimum []uint8) bool {
	for i := range minimum {
		if have[i] < minimum[i] {
			return false
		}
	}
	return true
}

// findModuleLevel checks that the TDX module is Intel's, and returns its level.
func (i *TCBInfo) findModuleLevel(td *TD) (Level, error) {
	if td.SVN[1] == 0 {
		if i.Module == nil || !i.Module.matchesTD(td) {
			return Level{}, errModule
		}
		return Level{Status: UpToDate}, nil // the platform's level includes it
	}
	name := fmt.Sprintf("TDX_%02X", td.SVN[1])
	for n := range i.Identities {
		m := &i.Identities[n]
		if !strings.EqualFold(m.ID, name) {
			continue
		}
		if !m.matchesTD(td) {
			return Level{}, errModule
		}
		if l, found := findSVNLevel(m.Levels, uint16(td.SVN[0])); found {
			return l, nil
		}
		return Level{},
			errors.New("the TDX module is older than any that Intel knows: update the platform")
	}
	return Level{}, fmt.Errorf("the TCB info does not know the TDX module %s", name)
}

var errModule = errors.New("the machine runs under another TDX module than Intel's")

func (m *tdxModule) matchesTD(td *TD) bool {
	var signer [48]byte
	return decodeHexInto(signer[:], m.MRSigner) && signer == td.ModuleSigner &&
		equalUnderMask(td.ModuleAttr[:], m.Attributes, m.AttributesMask)
}
