package dcap

import (
	"encoding/json"
	"slices"
	"testing"

	"concordat/tests/fixture"
)

// Checks the table that Intel's own library uses (QVL, convergence of statuses).
func TestLevelConvergence(t *testing.T) {
	old := Level{Status: OutOfDate, Advisories: []string{"B", "A"}}
	for whole, want := range map[Status]Status{
		UpToDate: OutOfDate, HardeningNeeded: OutOfDate, ConfigurationNeeded: OutOfDateAndConfig,
		ConfigurationAndCode: OutOfDateAndConfig,
		OutOfDate:            OutOfDate, OutOfDateAndConfig: OutOfDateAndConfig, Revoked: Revoked,
	} {
		l := Level{Status: whole, Advisories: []string{"C", "A"}}
		if got := l.Combine(old); got.Status != want ||
			!slices.Equal(got.Advisories, []string{"A", "B", "C"}) {
			t.Errorf("%s with a part that is out of date: %+v, want %s", whole, got, want)
		}
		if got := l.Combine(Level{Status: UpToDate}); got.Status != whole {
			t.Errorf("%s with a part that is up to date: %s", whole, got.Status)
		}
		for _, s := range []Status{Revoked, "", "Unheard"} {
			fixture.Equal(t, l.Combine(Level{Status: s}).Status, Revoked, whole,
				"with a part that is", s)
		}
	}
}

// An old part must not turn an unknown status into one that a policy may accept.
func TestUnknownPlatformStatus(t *testing.T) {
	for _, s := range []Status{"", "Unheard"} {
		fixture.Equal(t, (Level{Status: s}).Combine(Level{Status: OutOfDate}).Status, Revoked, s,
			"with an old part")
	}
}

const (
	version2 = `{"version":2,"fmspc":"000000000000","pceId":"0000","tcbLevels":[{"tcb":{"sgxtcbcomp01svn":1,"sgxtcbcomp02svn":2,"sgxtcbcomp03svn":3,` +
		`"sgxtcbcomp04svn":4,"sgxtcbcomp05svn":5,"sgxtcbcomp06svn":6,"sgxtcbcomp07svn":7,"sgxtcbcomp08svn":8,"sgxtcbcomp09svn":9,"sgxtcbcomp10svn":10,` +
		`"sgxtcbcomp11svn":11,"sgxtcbcomp12svn":12,"sgxtcbcomp13svn":13,"sgxtcbcomp14svn":14,"sgxtcbcomp15svn":15,"sgxtcbcomp16svn":16,"pcesvn":300},"tcbStatus":"UpToDate"}]}`
	version3 = `{"id":"TDX","version":3,"fmspc":"000000000000","pceId":"0000","tdxModuleIdentities":[{"id":"TDX_01","tcbLevels":[{"tcb":{"isvsvn":1},"tcbStatus":"UpToDate"}]}],` +
		`"tcbLevels":[{"tcb":{"sgxtcbcomponents":[{"svn":1},{"svn":2},{"svn":3},{"svn":4},{"svn":5},{"svn":6},{"svn":7},{"svn":8},{"svn":9},{"svn":10},{"svn":11},{"svn":12},{"svn":13},{"svn":14},{"svn":15},{"svn":16}],"pcesvn":300},"tcbStatus":"UpToDate"}]}`
)

func TestVersionsOfComponents(t *testing.T) {
	for name, text := range map[string]string{"TCB info 2": version2, "TCB info 3": version3} {
		var i TCBInfo
		fixture.Check(t, json.Unmarshal([]byte(text), &i), name)
		for n, svn := range i.Levels[0].TCB.sgx {
			if int(svn) != n+1 {
				t.Errorf("%s: component %d has version %d", name, n+1, svn)
			}
		}
		fixture.Equal(t, i.Levels[0].TCB.pce, 300, name, "PCESVN")
	}
	for name, text := range map[string]string{
		"none":                 `{}`,
		"none but PCESVN":      `{"pcesvn":1}`,
		"a short list":         `{"sgxtcbcomponents":[{"svn":1}],"pcesvn":1}`,
		"a part without one":   `{"sgxtcbcomponents":[{},{},{},{},{},{},{},{},{},{},{},{},{},{},{},{}],"pcesvn":1}`,
		"a version of 9 bits":  `{"sgxtcbcomponents":[{"svn":256}],"pcesvn":1}`,
		"a PCESVN of 17 bits":  `{"pcesvn":65536}`,
		"a list that is text":  `{"sgxtcbcomponents":"1","pcesvn":1}`,
		"a level that is none": `[]`,
	} {
		fixture.Fails(t, new(componentSVNs).UnmarshalJSON([]byte(text)), fixture.AnyError, name,
			"is accepted")
	}
}

// FuzzDocuments: even a document that Intel signed cannot make a node panic.
func FuzzDocuments(f *testing.F) {
	f.Add([]byte(version2), byte(0))
	f.Add([]byte(version3), byte(1))
	f.Add([]byte(`{"id":"QE","version":2,"tcbLevels":[{"tcb":{"isvsvn":5},"tcbStatus":"UpToDate","advisoryIDs":["A"]}]}`), byte(0))
	f.Fuzz(func(t *testing.T, b []byte, module byte) {
		p := &Platform{Components: [16]uint8{
			16, 16, 16, 16, 16, 16, 16, 16, 16, 16, 16, 16, 16, 16, 16, 16,
		}, PCESVN: 400}
		var i TCBInfo
		if json.Unmarshal(b, &i) == nil {
			for _, td := range []*TD{nil, {SVN: [16]byte{1, module}}} {
				if l, err := i.Evaluate(p, td); err != nil && l.Status != "" {
					t.Errorf("an error with a level: %+v, %v", l, err)
				}
			}
		}
		var id QEIdentity
		if json.Unmarshal(b, &id) == nil {
			if l, err := id.Evaluate(&Enclave{}); err != nil && l.Status != "" {
				t.Errorf("an error with a level: %+v, %v", l, err)
			}
		}
	})
}

// FuzzVerifyDocument: only a signed document is read, whatever surrounds it.
func FuzzVerifyDocument(f *testing.F) {
	f.Add([]byte(`{"tcbInfo":{},"signature":"00"}`))
	f.Add([]byte(`{"signature":"00","tcbInfo":` + version2 + `}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if i, err := ParseTCBInfo(b, nil, SGX); err == nil {
			t.Errorf("signed by nobody: %+v", i)
		}
	})
}
