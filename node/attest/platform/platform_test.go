package platform_test

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"concordat/node/attest"
	"concordat/node/attest/dcap"
	machines "concordat/node/attest/device"
	"concordat/node/attest/fetch"
	"concordat/node/attest/platform"
	"concordat/node/attest/snp"
	"concordat/tests/fixture"
	"concordat/tests/processor"
	"concordat/tests/simdevice"
)

// optionsFor returns options for a machine; nil is one without any device.
func optionsFor(m *simdevice.Machine) platform.Options {
	return platform.Options{
		Fetch: &fetch.Fetcher{Now: time.Now}, Random: rand.Reader,
		Log: fixture.Quiet, Getenv: os.Getenv,
		Devices: platform.Devices{
			Enclave: machines.OpenSGX,
			TSM: func() (machines.Files, error) {
				if m == nil {
					return nil, os.ErrNotExist
				}
				return m, nil
			},
			Guest: func() (machines.Processor, error) {
				if m == nil {
					return nil, os.ErrNotExist
				}
				return m, nil
			},
			Program: func() (io.ReadCloser, error) {
				return io.NopCloser(strings.NewReader("program")), nil
			},
		},
	}
}

func mustOpen(t *testing.T, o platform.Options) *platform.Platform {
	t.Helper()
	p := fixture.Must(platform.Open(context.Background(), o))(t)
	if kind, err := o.DetectKind(); kind != p.Kind || err != nil {
		t.Errorf("it found %s (%v), and opened %s", kind, err, p.Kind)
	}
	return p
}

func TestAMachineWithoutDevicesIsVirtual(t *testing.T) {
	p := mustOpen(t, optionsFor(nil))
	if p.Kind != platform.Virtual || p.Sealer != nil {
		t.Errorf("%s, sealer %v", p.Kind, p.Sealer)
	}
	for _, kind := range []platform.Kind{platform.SGX, platform.SNP, platform.TDX, "Sgx"} {
		o := optionsFor(nil)
		o.Kind = kind
		if p, err := platform.Open(t.Context(), o); err == nil {
			t.Errorf("%s: became %s", kind, p.Kind)
		}
		if _, err := o.DetectKind(); err == nil {
			t.Errorf("%s: was found", kind)
		}
	}
}

// The server that EGo asks with this variable may give it any value.
func TestAProcessOfMarbleRunHasNoPlatform(t *testing.T) {
	for _, value := range []string{"1", "0", ""} {
		t.Setenv("EDG_EGO_PREMAIN", value)
		for _, kind := range []platform.Kind{"", platform.SGX, platform.Virtual} {
			o := optionsFor(nil)
			o.Kind = kind
			fixture.Fails(t, fixture.Err(platform.Open(t.Context(), o)), "EDG_EGO_PREMAIN", kind)
		}
	}
}

func TestADeviceThatCannotBeOpenedIsNoReasonToBeVirtual(t *testing.T) {
	o := optionsFor(nil)
	o.Devices.Guest = func() (machines.Processor, error) { return nil, os.ErrPermission }
	if p, err := platform.Open(t.Context(), o); !errors.Is(err, os.ErrPermission) ||
		!strings.Contains(err.Error(), "attestation.platform") {
		t.Errorf("%+v, %v", p, err)
	}
	o.Kind = platform.Virtual
	fixture.Equal(t, mustOpen(t, o).Kind, platform.Virtual, "asked to be virtual, became")
}

// failingTSM has the kernel's files, but no request can begin.
type failingTSM struct {
	*simdevice.Machine
	err error
}

func (c failingTSM) MkdirTemp(string, string) (string, error) { return "", c.err }

// TestFilesThatCannotBeWrittenAreNoReasonToBeVirtual: TDX has no other way to get evidence. A
// kernel may also have the files without a device that answers.
func TestFilesThatCannotBeWrittenAreNoReasonToBeVirtual(t *testing.T) {
	for why, virtual := range map[error]bool{
		syscall.EACCES: false, syscall.EROFS: false, syscall.ENXIO: true,
	} {
		o := optionsFor(nil)
		o.Devices.TSM = func() (machines.Files, error) {
			return failingTSM{&simdevice.Machine{}, why}, nil
		}
		p, err := platform.Open(t.Context(), o)
		if virtual && (err != nil || p.Kind != platform.Virtual) ||
			!virtual && (!errors.Is(err, why) ||
				!strings.Contains(err.Error(), "attestation.platform")) {
			t.Errorf("%v: %+v, %v", why, p, err)
		}
	}
}

// TestEvidenceOfAGuest: it comes from the kernel's files, or from AMD's device where there are
// none.
func TestEvidenceOfAGuest(t *testing.T) {
	m := simdevice.New(t, "code")
	for name, files := range map[string]bool{"files": true, "device": false} {
		o := optionsFor(m)
		o.EndorsementsFile = fixture.Save(t, "file", m.File())
		if !files {
			o.Devices.TSM = func() (machines.Files, error) { return nil, os.ErrNotExist }
		}
		p := mustOpen(t, o)
		e := fixture.Must(p.Attest(attest.BindKey([]byte("key"))))(t, name)
		c := fixture.Must((&snp.Verifier{Now: time.Now, Roots: m.Roots()}).Verify(e))(t, name)
		if !c.BoundTo([]byte("key")) || c.Measurement != hex.EncodeToString(m.Measurement[:]) ||
			c.Measurement != e.Measurement || c.HostData != e.HostData {
			t.Errorf("%s: %+v", name, c)
		}
		if _, err := (&snp.Verifier{Now: time.Now}).Verify(e); err == nil {
			t.Errorf("%s: without the test's root the evidence verifies", name)
		}
		box := fixture.Must(p.Sealer.Seal([]byte("secret"), nil))(t, name)
		other := optionsFor(simdevice.New(t, "other code"))
		fixture.Fails(t, fixture.Err(mustOpen(t, other).Sealer.Unseal(box, nil)), attest.ErrUnseal,
			name, "other code unseals")
	}
}

// Others could read the data once it is unsealed.
func TestAGuestThatOthersReadSealsNothing(t *testing.T) {
	for policy, seals := range map[uint64]bool{
		0: true, processor.PolicyDebug: false, processor.PolicyMigration: false,
	} {
		m := simdevice.New(t, "code")
		m.Policy = policy
		if p := mustOpen(t, optionsFor(m)); p.Kind != platform.SNP || (p.Sealer != nil) != seals {
			t.Errorf("policy %#x: %s, sealer %v", policy, p.Kind, p.Sealer)
		}
	}
}

// No key depends on the policy, which decides which code runs.
func TestContainersOfAzure(t *testing.T) {
	policy := []byte("package policy")
	m := simdevice.New(t, "Azure's machine")
	m.HostData = sha256.Sum256(policy)
	folder := filepath.Dir(fixture.Save(t, "file",
		[]byte(base64.StdEncoding.EncodeToString(policy))))
	o := optionsFor(m)
	o.PolicyFile = "$UVM_SECURITY_CONTEXT_DIR/file"
	o.Getenv = func(name string) string {
		return map[string]string{"UVM_SECURITY_CONTEXT_DIR": folder}[name]
	}
	o.EndorsementsFile = fixture.Save(t, "file", m.File())
	p := mustOpen(t, o)
	if e, err := p.Attest(attest.ReportData{}); err != nil ||
		e.SecurityPolicy != string(policy) || p.Sealer != nil {
		t.Errorf("%v: policy %q, sealer %v", err, e.SecurityPolicy, p.Sealer)
	}
	m.HostData[0] ^= 1
	fixture.Fails(t, fixture.Err(platform.Open(t.Context(), o)),
		"snp_security_policy_file", "a policy that the machine was not started with")
}

// Uses a recorded quote, and a server with its collateral.
func TestEvidenceOfTDX(t *testing.T) {
	recorded := fixture.Read(t, "attestation", "tdx", "quote_v5.bin")
	set := fixture.Must(dcap.ParseCollateral(fixture.Read(t,
		"attestation", "tdx", "quote_v5.collateral.bin")))(t)
	pccs := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		simdevice.ServeCollateral(w, r, set)
	}))
	defer pccs.Close()
	o := optionsFor(&simdevice.Machine{Provider: string(machines.TDX),
		Quote: func([64]byte) ([]byte, error) {
			return recorded, nil
		}})
	o.PCCS = pccs.URL
	p := mustOpen(t, o)
	e := fixture.Must(p.Attest(attest.ReportData{}))(t)
	june := func() time.Time { return time.Date(2026, 6, 20, 0, 0, 0, 0, time.UTC) }
	v := fixture.Must(dcap.New(dcap.Options{
		Now: june, Policy: dcap.Policy{Statuses: []dcap.Status{dcap.OutOfDate}},
	}))(t)
	c := fixture.Must(v.Verify(e))(t)
	if p.Kind != platform.TDX || c.Measurement != e.Measurement || c.HostData != e.HostData ||
		c.Status != string(dcap.OutOfDate) {
		t.Errorf("%s: %+v", p.Kind, c)
	}
}
