package doctor

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/node/attest/platform"
	"concordat/node/host/config"
	"concordat/node/host/oslimits"
	"concordat/node/storage/capacity"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

var now = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// healthyMachine is a machine on which all is well.
func healthyMachine(t *testing.T) *Machine {
	cert := pki.Service(t, keys.ValidForDays(now, 90)).PEM
	return &Machine{
		Platform:     func(platform.Kind) (platform.Kind, error) { return platform.SNP, nil },
		Now:          func() time.Time { return now.Add(time.Hour) },
		Synchronised: func() (bool, bool) { return true, true },
		SyncLatency:  func(string) (time.Duration, error) { return time.Millisecond, nil },
		FreeSpace: func(string) (capacity.Disk, error) {
			return capacity.Disk{Free: 8 << 30, Size: 9 << 30}, nil
		},
		CheckPIDFile:    func(string) error { return nil },
		FitLimits:       func(*config.Node) oslimits.Plan { return oslimits.Plan{} },
		Listen:          func(string) error { return nil },
		Confine:         func(*config.Node) error { return nil },
		ReadBounded:     func(string) ([]byte, error) { return cert, nil },
		ProbeCollateral: func(context.Context, string) error { return nil },
		ListOtherNodes: func(_ context.Context, c *config.Node) []string {
			if c == nil {
				return nil
			}
			return []string{"https://b:2"}
		},
		RoundTrip: func(context.Context, string) (time.Duration, error) {
			return 300 * time.Millisecond, nil
		},
		Resolve: func(context.Context, string) ([]netip.Addr, error) {
			return nil, errors.New("no DNS")
		},
	}
}

func joinConfig() *config.Node {
	c := &config.Node{}
	c.Network.NodeToNode.Bind = "127.0.0.1:1"
	c.Network.RPC = map[string]config.Interface{"main": {Bind: "0.0.0.0:2", Published: "a:2"}}
	c.Command.Type, c.Command.ServiceCert = "Join", "service.pem"
	c.Ledger.FreeWarning.Bytes, c.Ledger.FreeReserve.Bytes = 4<<30, 1<<30
	c.Attestation.PCCS = "https://cache.example"
	c.Cleanup.Snapshots, c.Cleanup.Interval.Duration = new(uint64(3)), time.Minute
	c.Consensus.ElectionTimeout.Duration = 3 * time.Second
	c.Output.PID, c.NodeDataFile = "node.pid", "data.json"
	return c
}

func TestAHealthyMachine(t *testing.T) {
	found := RunChecks(t.Context(), healthyMachine(t), joinConfig())
	if len(found) != len(machineChecks) {
		t.Errorf("%d findings of %d checks", len(found), len(machineChecks))
	}
	for _, f := range found {
		fixture.Equal(t, f.State, OK, f)
	}
	m := healthyMachine(t)
	// these need a configuration
	m.Listen, m.ReadBounded, m.CheckPIDFile, m.ProbeCollateral = nil, nil, nil, nil
	if found := RunChecks(t.Context(), m, nil); len(found) != 4 {
		t.Errorf("without a configuration: %+v", found)
	}
}

// Each change of a healthy machine is found by one check, which says what to do.
func TestFindings(t *testing.T) {
	broken := errors.New("broken")
	for _, c := range []struct {
		about string
		state State
		want  string
		make  func(*Machine, *config.Node)
	}{
		{"platform", Fault, "broken", func(m *Machine, _ *config.Node) {
			m.Platform = func(platform.Kind) (platform.Kind, error) { return "", broken }
		}},
		{"links", Warning, "election_timeout to at least 3s", func(_ *Machine, c *config.Node) {
			c.Consensus.ElectionTimeout.Duration = time.Second
		}},
		{"links", Warning, "b:2 was not measured: broken", func(m *Machine, _ *config.Node) {
			m.RoundTrip = func(context.Context, string) (time.Duration, error) { return 0, broken }
		}},
		{"addresses", Warning, `add "dNSName:a"`, func(_ *Machine, c *config.Node) {
			c.NodeCertificate.SANs = []string{"dNSName:ledger.example.com"}
		}},
		{"platform", Warning, "keep secrets only on", func(m *Machine, _ *config.Node) {
			m.Platform = func(platform.Kind) (platform.Kind, error) { return platform.Virtual, nil }
		}},
		{"platform", Fault, "asks for an enclave", func(m *Machine, c *config.Node) {
			m.Platform = func(platform.Kind) (platform.Kind, error) { return platform.Virtual, nil }
			c.Enclave = map[string]any{"platform": "SGX"}
		}},
		{"platform", Fault, "cannot seal", func(m *Machine, c *config.Node) {
			m.Platform = func(platform.Kind) (platform.Kind, error) { return platform.Virtual, nil }
			c.Output.Sealed = "sealed"
		}},
		{"platform", Fault, "cannot seal", func(m *Machine, c *config.Node) {
			m.Platform = func(platform.Kind) (platform.Kind, error) { return platform.TDX, nil }
			c.Output.Sealed = "sealed"
		}},
		{"platform", Fault, "snp_allow_firmware_only", func(m *Machine, _ *config.Node) {
			m.FirmwareOnlyCloud = true
		}},
		{"platform", Warning, "only its cloud's firmware", func(m *Machine, c *config.Node) {
			m.FirmwareOnlyCloud, c.Attestation.AllowFirmwareOnly = true, true
		}},
		{"files", Fault, "broken", func(m *Machine, _ *config.Node) {
			m.Confine = func(*config.Node) error { return broken }
		}},
		{"clock", Warning, "start an NTP client", func(m *Machine, _ *config.Node) {
			m.Synchronised = func() (bool, bool) { return false, true }
		}},
		{"clock", Warning, "compare 2026-01-01T01:00:00Z", func(m *Machine, _ *config.Node) {
			m.Synchronised = func() (bool, bool) { return false, false }
		}},
		{"disk", Fault, "name another ledger.directory", func(m *Machine, _ *config.Node) {
			m.SyncLatency = func(string) (time.Duration, error) { return 0, broken }
		}},
		{"disk", Warning, "fsync takes 20ms", func(m *Machine, _ *config.Node) {
			m.SyncLatency = func(string) (time.Duration, error) { return slowSyncThreshold, nil }
		}},
		{"space", Warning, "only 4.0 GB are free", withFreeSpace(4<<30 - 1)},
		{"space", Fault, "refuses writes", withFreeSpace(1<<30 - 1)},
		{"space", Warning, "watch the disk yourself", func(m *Machine, _ *config.Node) {
			m.FreeSpace = func(string) (capacity.Disk, error) { return capacity.Disk{}, nil }
		}},
		{"addresses", Warning, "only on loopback, at 127.0.1.1", withBoundName("127.0.1.1")},
		{"addresses", Warning, "while DNS does not know a", withBoundName("192.0.2.1")},
		{"addresses", Warning, "at 192.0.2.1:1, but", func(_ *Machine, c *config.Node) {
			c.Network.NodeToNode.Published = "192.0.2.1:1"
		}},
		{"ports", Fault, "network.rpc_interfaces.main: broken", func(m *Machine, _ *config.Node) {
			m.Listen = func(address string) error {
				if address == "0.0.0.0:2" {
					return broken
				}
				return nil
			}
		}},
		{"files", Fault, "output_files.pid_file: broken", func(m *Machine, _ *config.Node) {
			m.CheckPIDFile = func(string) error { return broken }
		}},
		{"files", Fault, "name a file that this process can read", withUnreadableFile("data.json")},
		{"certificates", Fault, "name the file of a certificate", withUnreadableFile("service.pem")},
		{"certificates", Fault, "set the clock", withClockOffset(-time.Hour)},
		{"certificates", Warning, "ask the members to renew", withClockOffset(80 * 24 * time.Hour)},
		{"certificates", Warning, "get the service's present certificate", withClockOffset(91 * 24 * time.Hour)},
		{"certificates", Fault, "get the certificate again", func(m *Machine, _ *config.Node) {
			m.ReadBounded = func(string) ([]byte, error) { return []byte("no certificate"), nil }
		}},
		{"collateral", Fault, "name another one", func(m *Machine, _ *config.Node) {
			m.ProbeCollateral = func(context.Context, string) error { return broken }
		}},
	} {
		m, cfg := healthyMachine(t), joinConfig()
		c.make(m, cfg)
		var bad []Finding
		for _, f := range RunChecks(t.Context(), m, cfg) {
			if f.State != OK {
				bad = append(bad, f)
			}
		}
		if len(bad) != 1 || bad[0].Subject != c.about || bad[0].State != c.state ||
			!strings.Contains(bad[0].Message, c.want) {
			t.Errorf("%s, %q: found %+v", c.about, c.want, bad)
		}
	}
}

func withFreeSpace(free uint64) func(*Machine, *config.Node) {
	return func(m *Machine, _ *config.Node) {
		m.FreeSpace = func(string) (capacity.Disk, error) {
			return capacity.Disk{Free: free, Size: 9 << 30}, nil
		}
	}
}

func withClockOffset(after time.Duration) func(*Machine, *config.Node) {
	return func(m *Machine, _ *config.Node) { m.Now = func() time.Time { return now.Add(after) } }
}

func withUnreadableFile(file string) func(*Machine, *config.Node) {
	return func(m *Machine, _ *config.Node) {
		read := m.ReadBounded
		m.ReadBounded = func(name string) ([]byte, error) {
			if name == file {
				return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrPermission}
			}
			return read(name)
		}
	}
}

// TestNoServerIsProbedByDefault: the machine here has no network, so nothing leaves this test.
func TestNoServerIsProbedByDefault(t *testing.T) {
	c, _, err := config.Read([]byte(`{"network": {"node_to_node_interface": {"bind_address": "a:1"},
		"rpc_interfaces": {"main": {"bind_address": "a:2"}}},
		"command": {"type": "Join", "join": {"target_rpc_address": "a:3"}}}`), nil, nil)
	fixture.Check(t, err)
	for _, url := range []string{
		c.Attestation.PCCS, c.Attestation.PCCS + "/sgx/certification/v4/", "",
	} {
		m := healthyMachine(t)
		m.ProbeCollateral = func(_ context.Context, url string) error {
			t.Errorf("%s was asked", url)
			return nil
		}
		c.Attestation.PCCS = url
		RunChecks(t.Context(), m, c)
	}
}

// TestFilesOfAFounder: dates of members' certificates mean nothing.
func TestFilesOfAFounder(t *testing.T) {
	m, c := healthyMachine(t), joinConfig()
	c.Command = config.Command{Type: "Start", Start: config.Start{
		Constitution: []string{"constitution.js"},
		Members:      []config.Member{{Cert: "alice.pem", EncryptionKey: "alice_enc.pem"}},
	}}
	withClockOffset(91*24*time.Hour)(m, c)
	var read []string
	was := m.ReadBounded
	m.ReadBounded = func(name string) ([]byte, error) {
		read = append(read, name)
		return was(name)
	}
	for _, f := range RunChecks(t.Context(), m, c) {
		fixture.Equal(t, f.State, OK, f)
	}
	fixture.Equal(t, strings.Join(read, " "), "data.json constitution.js alice_enc.pem alice.pem",
		"it read")
}

func TestTheDiskIsMeasuredWhereTheLedgerWillBe(t *testing.T) {
	dir := t.TempDir()
	took, err := measureSyncLatency(filepath.Join(dir, "not", "there", "yet"))
	if err != nil || took <= 0 {
		t.Errorf("%v, %v", took, err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("it left %v, %v", left, err)
	}
}

// The address of a collateral server may have a password.
func TestNoFindingHasThePassword(t *testing.T) {
	c := joinConfig()
	c.Attestation.PCCS = "https://user:secret@cache.example"
	for _, f := range RunChecks(t.Context(), healthyMachine(t), c) {
		if strings.Contains(f.Message, "secret") {
			t.Errorf("%s: %s", f.Subject, f.Message)
		}
	}
}

func withBoundName(resolved string) func(*Machine, *config.Node) {
	return func(m *Machine, c *config.Node) {
		c.Network.NodeToNode.Bind = "a:1"
		m.Resolve = func(context.Context, string) ([]netip.Addr, error) {
			return []netip.Addr{netip.MustParseAddr(resolved)}, nil
		}
	}
}

func TestAReplacedCertificateBesideThePresentOneIsNoProblem(t *testing.T) {
	m := healthyMachine(t)
	present := fixture.Must(m.ReadBounded("service.pem"))(t)
	expired := pki.Service(t, keys.ValidForDays(now.AddDate(-1, 0, 0), 90)).PEM
	m.ReadBounded = func(string) ([]byte, error) { return append(expired, present...), nil }
	var states []State
	checkCertificate(m, "service.pem", true, func(s State, _ string, _ ...any) {
		states = append(states, s)
	})
	fixture.SlicesEqual(t, states, []State{OK})
}
