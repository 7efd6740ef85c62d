package platform_test

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"concordat/node/attest"
	machines "concordat/node/attest/device"
	"concordat/node/attest/platform"
	"concordat/node/attest/snp"
	"concordat/tests/fixture"
	"concordat/tests/simdevice"
)

// Without a device for evidence, the error says what is missing. Such a machine is virtual only if
// the configuration says so.
func TestConfidentialMachinesAreNotVirtual(t *testing.T) {
	file := &fstest.MapFile{}
	for sign, missing := range map[string]string{
		"dev/tdx_guest":                   "/sys/kernel/config/tsm/report",
		"sys/devices/system/cpu/sev/vmpl": "sev-guest",
	} {
		for why, tsmError := range map[string]error{
			"no files": fs.ErrNotExist, "no provider": machines.ErrNoDevice,
		} {
			o := optionsFor(nil)
			o.Devices.Root = fstest.MapFS{sign: file}
			o.Devices.TSM = func() (machines.Files, error) { return nil, tsmError }
			p, err := platform.Open(t.Context(), o)
			if !fixture.ErrorContains(err, missing) ||
				!strings.Contains(err.Error(), "set attestation.platform to Virtual") {
				t.Errorf("%s, %s: %+v, %v", sign, why, p, err)
			}
			o.Kind = platform.SNP
			fixture.Fails(t, fixture.Err(platform.Open(t.Context(), o)), missing, sign,
				why, "named")
			o.Kind = platform.Virtual
			fixture.Equal(t, mustOpen(t, o).Kind, platform.Virtual, sign, why,
				"asked to be virtual, became")
		}
	}
	o := optionsFor(nil)
	o.Devices.Root = fstest.MapFS{"dev/sgx_enclave": file, "dev/sev": file, "dev/kvm": file}
	fixture.Equal(t, mustOpen(t, o).Kind, platform.Virtual, "a host of such machines became")
}

// certTable returns a host's table of certificates: heads of 24 bytes, an empty one, then the
// certificates.
func certTable(e *snp.Endorsements) []byte {
	var heads, body []byte
	ids := []string{
		"63da758de6644564adc5f4b93be8accd", "4ab7b379bbac4fe4a02f05aef327c782",
		"c0b406a4a803495297433fb6014cd0ae",
	}
	for i, der := range [][]byte{e.Leaf.Raw, e.Intermediate.Raw, e.Root.Raw} {
		id, _ := hex.DecodeString(ids[i])
		heads = append(heads, id...)
		heads = binary.LittleEndian.AppendUint32(heads, uint32(24*(len(ids)+1)+len(body)))
		heads = binary.LittleEndian.AppendUint32(heads, uint32(len(der)))
		body = append(body, der...)
	}
	return append(append(heads, make([]byte, 24)...), body...)
}

// TestCertificatesOfTheHost: if they belong to the report, they are used before any server is
// asked.
func TestCertificatesOfTheHost(t *testing.T) {
	m := simdevice.New(t, "code")
	good := certTable(m.Endorsements())
	long := bytes.Clone(good)
	binary.LittleEndian.PutUint32(long[20:], 1<<32-8) // offset and length together wrap in 32 bits
	other := fixture.Must(simdevice.Start("code"))(t)
	other.TCB[0]++
	for name, c := range map[string]struct {
		table []byte
		tcb   snp.TCB
		good  bool
	}{
		"whole":             {good, m.TCB, true},
		"none":              {nil, m.TCB, false},
		"cut":               {good[:len(good)-1], m.TCB, false},
		"cut in its head":   {good[:30], m.TCB, false},
		"length that wraps": {long, m.TCB, false},
		"of older firmware": {good, other.TCB, false},
	} {
		m.Table, m.TCB = c.table, c.tcb
		e, err := mustOpen(t, optionsFor(m)).Attest(attest.BindKey([]byte("key")))
		if !c.good {
			fixture.Fails(t, err, "snp_endorsements_servers", name) // none is named
			continue
		}
		fixture.Check(t, err, name)
		v := &snp.Verifier{Now: time.Now, Roots: m.Roots()}
		fixture.NoError(t, fixture.Err(v.Verify(e)), name)
	}
}

// The processor makes neither reports nor keys for a more privileged level.
func TestGuestsBelowAnotherLayer(t *testing.T) {
	m := simdevice.New(t, "code")
	m.Level, m.Table = 2, certTable(m.Endorsements())
	for name, files := range map[string]bool{"files": true, "device": false} {
		o := optionsFor(m)
		o.Devices.Root = fstest.MapFS{"sys/devices/system/cpu/sev/vmpl": {Data: []byte("2\n")}}
		if !files {
			o.Devices.TSM = func() (machines.Files, error) { return nil, fs.ErrNotExist }
			o.EndorsementsFile = fixture.Save(t, "file", m.File())
		}
		p := mustOpen(t, o)
		fixture.NoError(t, fixture.Err(p.Attest(attest.ReportData{})), name)
		fixture.NoError(t, fixture.Err(p.Sealer.Seal([]byte("secret"), nil)), name)
	}
}

// The host of a TDX machine may still be busy with an earlier quote. Or it has no service for
// quotes, which the kernel shows as an empty quote.
func TestBusyOrMissingQuoteService(t *testing.T) {
	resp := []byte("quote")
	m := &simdevice.Machine{Provider: string(machines.TDX), Quote: func([64]byte) ([]byte, error) {
		return resp, nil
	}, Busy: 2}
	d, err := machines.Open(m)
	if err != nil || m.Busy != 0 {
		t.Fatalf("%v, %d left", err, m.Busy)
	}
	resp = nil
	fixture.Fails(t, fixture.Err(d.Report([64]byte{})), "service for quotes")
}
