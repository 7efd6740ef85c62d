package doctor

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
	"time"

	"concordat/ledger/keys"
	"concordat/node/attest/fetch"
	"concordat/node/attest/platform"
	"concordat/node/host/config"
	"concordat/node/host/oslimits"
	"concordat/node/storage/capacity"
)

// State says how bad a finding is.
type State string

// The states. Only a Fault keeps a node from starting or from being useful.
const (
	OK      State = "ok"
	Warning State = "warning"
	Fault   State = "fault"
)

// Finding is one sentence about the machine, which says what to do unless all is well.
type Finding struct {
	Subject string `json:"about"`
	State   State  `json:"state"`
	Message string `json:"message"`
}

// Machine has the probes through which the checks see the machine. Tests replace them.
type Machine struct {
	Platform func(platform.Kind) (platform.Kind, error)
	// FirmwareOnlyCloud is true in a cloud whose SEV-SNP machines measure only their firmware.
	FirmwareOnlyCloud bool
	Now               func() time.Time
	// Synchronised reports whether the clock follows others; known is false if the system does not
	// tell.
	Synchronised func() (yes, known bool)
	// SyncLatency returns how long the disk of a folder takes to write and sync a few bytes.
	SyncLatency func(dir string) (time.Duration, error)
	// FreeSpace returns the size and free space of a folder's disk, or a zero Disk where they are
	// unknown.
	FreeSpace func(dir string) (capacity.Disk, error)
	// FitLimits compares the limits of this process with the needs of a node.
	FitLimits func(*config.Node) oslimits.Plan
	// FolderConfig is that of the node in the present folder, if no other one was named.
	FolderConfig *config.Node
	// CheckPIDFile returns an error if a node that runs has this PID file.
	CheckPIDFile func(pid string) error
	// Listen binds an address until the checks are over.
	Listen      func(address string) error
	ReadBounded func(name string) ([]byte, error)
	// Resolve is dial.Lookup.
	Resolve func(ctx context.Context, host string) ([]netip.Addr, error)
	// Confine returns an error if a path of the configuration leaves the node's folder.
	Confine func(*config.Node) error
	// ProbeCollateral probes a server of Intel's collateral.
	ProbeCollateral func(ctx context.Context, url string) error
	// ListOtherNodes returns the other nodes as https://HOST:PORT. The configuration may be nil.
	ListOtherNodes func(context.Context, *config.Node) []string
	// RoundTrip measures the round trip to one of them. Several goroutines call it at once.
	RoundTrip func(ctx context.Context, url string) (time.Duration, error)
}

// reportFunc records one finding of a check.
type reportFunc func(s State, format string, args ...any)

// machineCheck is one row in the table of checks. Without a configuration only those of the machine
// itself run.
type machineCheck struct {
	subject     string
	needsConfig bool // it needs a configuration
	run         func(ctx context.Context, m *Machine, c *config.Node, say reportFunc)
}

var machineChecks = []machineCheck{
	{"platform", false, checkPlatform},
	{"clock", false, checkClock},
	{"disk", false, checkDisk},
	{"space", false, checkSpace},
	{"snapshots", false, checkSnapshots},
	{"limits", true, checkLimits},
	{"ports", true, checkPorts},
	{"addresses", true, checkAddresses},
	{"files", true, checkFiles},
	{"certificates", true, checkCertificates},
	{"collateral", true, checkCollateral},
	{"links", false, checkLinks},
}

// RunChecks runs all checks. c is nil for none that needs a configuration.
func RunChecks(ctx context.Context, m *Machine, c *config.Node) (found []Finding) {
	for _, one := range machineChecks {
		if c == nil && one.needsConfig {
			continue
		}
		one.run(ctx, m, c, func(s State, format string, args ...any) {
			found = append(found, Finding{one.subject, s, fmt.Sprintf(format, args...)})
		})
	}
	return found
}

func checkPlatform(_ context.Context, m *Machine, c *config.Node, report reportFunc) {
	var wanted platform.Kind
	if c != nil {
		wanted = platform.Kind(c.Attestation.Platform)
	}
	kind, err := m.Platform(wanted)
	if err == nil && c != nil {
		canSeal := kind == platform.SGX || kind == platform.SNP ||
			kind == platform.Virtual && c.Attestation.VirtualSealingKey != ""
		err = cmp.Or(c.CheckEnclave(kind == platform.Virtual), c.CheckSealing(canSeal))
	}
	switch {
	case err != nil:
		report(Fault, "%v", err)
	case kind == platform.Virtual:
		report(Warning, "this machine can read all that its node has: keep secrets only on a machine with SEV-SNP, TDX or SGX")
	case kind == platform.SNP && m.FirmwareOnlyCloud && c != nil && c.Attestation.AllowFirmwareOnly:
		report(Warning, "this machine proves only its cloud's firmware, not the node: keep no secrets on it")
	case kind == platform.SNP && m.FirmwareOnlyCloud:
		report(Fault, "%s", platform.FirmwareOnlyAdvice)
	default:
		report(OK, "this machine proves itself as %s", kind)
	}
}

func checkClock(_ context.Context, m *Machine, _ *config.Node, report reportFunc) {
	now := m.Now().UTC().Format(time.RFC3339)
	switch yes, known := m.Synchronised(); {
	case !known:
		report(Warning, "the system does not tell whether its clock is right: compare %s with another clock", now)
	case !yes:
		report(Warning, "the clock says %s and is not synchronised: start an NTP client, such as chrony", now)
	default:
		report(OK, "the clock says %s and follows others", now)
	}
}

// slowSyncThreshold is the time from which on clients feel the disk. Each commit waits for it once.
const slowSyncThreshold = 20 * time.Millisecond

// ledgerDir returns the folder of the ledger, or the present one without a configuration.
func ledgerDir(c *config.Node) string {
	if c == nil {
		return "."
	}
	return c.Ledger.Directory
}

func checkDisk(_ context.Context, m *Machine, c *config.Node, report reportFunc) {
	took, err := m.SyncLatency(ledgerDir(c))
	text := took.Round(10 * time.Microsecond)
	switch {
	case err != nil:
		report(Fault, "the ledger cannot be written: %v: let this process write there, or name another ledger.directory", err)
	case took >= slowSyncThreshold:
		report(Warning, "fsync takes %v, and each commit waits for it: use a faster disk for the ledger", text)
	default:
		report(OK, "fsync takes %v", text)
	}
}

func checkSpace(_ context.Context, m *Machine, c *config.Node, report reportFunc) {
	disk, err := m.FreeSpace(ledgerDir(c))
	limits := capacity.Limits{}
	if c != nil {
		limits = capacity.Limits{
			Warning: c.Ledger.FreeWarning.Bytes, Reserve: c.Ledger.FreeReserve.Bytes,
		}
	}
	free := float64(disk.Free) / (1 << 30)
	switch {
	case err != nil:
		report(Fault, "the free space cannot be read: %v: name another ledger.directory", err)
	case disk.Size == 0:
		report(Warning, "the system does not tell how much space is free: set ledger.free_space_warning and ledger.free_space_reserve to 0, and watch the disk yourself")
	case disk.Free < limits.Reserve:
		report(Fault, "only %.1f GB are free, with which the service refuses writes: free some, or enlarge the disk", free)
	case disk.Free < limits.Warning:
		report(Warning, "only %.1f GB are free: free some, or enlarge the disk soon", free)
	default:
		report(OK, "%.1f GB are free", free)
	}
}

func checkLimits(_ context.Context, m *Machine, c *config.Node, report reportFunc) {
	shortages := m.FitLimits(c).Shortages
	for _, s := range shortages {
		state := Warning
		if s.IsFatal {
			state = Fault
		}
		report(state, "%s", s.Message)
	}
	if len(shortages) == 0 {
		report(OK, "a node that starts here has enough open files, address space, threads and mappings")
	}
}

func checkPorts(_ context.Context, m *Machine, c *config.Node, report reportFunc) {
	addresses := map[string]string{
		"network.node_to_node_interface": c.Network.NodeToNode.Bind,
	}
	for name, i := range c.Network.RPC {
		addresses["network.rpc_interfaces."+name] = i.Bind
	}
	free := true
	for _, key := range slices.Sorted(maps.Keys(addresses)) {
		if err := m.Listen(addresses[key]); err != nil {
			free = false
			report(Fault, "%s: %v: %s", key, err, config.ListenAdvice(err))
		}
	}
	if free {
		report(OK, "all addresses of the configuration are free")
	}
}

// checkFiles looks for a node that runs here, and reads what the configuration names beside
// certificates.
func checkFiles(_ context.Context, m *Machine, c *config.Node, report reportFunc) {
	good := true
	kind, err := m.Platform(platform.Kind(c.Attestation.Platform))
	if err == nil && kind != platform.Virtual { // checkPlatform reports the error
		if err := m.Confine(c); err != nil {
			good = false
			report(Fault, "%v", err)
		}
	}
	if name := c.Output.PID; name != "" {
		if err := m.CheckPIDFile(name); err != nil {
			good = false
			report(Fault, "output_files.pid_file: %v", err)
		}
	}
	named := []string{c.NodeDataFile, c.ServiceDataFile}
	if c.Command.Type == "Start" || c.Command.Type == "Auto" {
		named = append(named, c.Command.Start.Operators...)
		named = append(named, c.Command.Start.Constitution...)
		for _, member := range c.Command.Start.Members {
			named = append(named, member.EncryptionKey, member.Data)
		}
	}
	for _, name := range named {
		if name == "" {
			continue
		}
		if _, err := m.ReadBounded(name); err != nil {
			good = false
			report(Fault, "%v: name a file that this process can read", err)
		}
	}
	if good {
		report(OK, "all files of the configuration can be read, and no other node runs here")
	}
}

// minCertValidity is how long the certificate of a service should be valid when a node joins it.
// Its members need days to agree on a new one.
const minCertValidity = 14 * 24 * time.Hour

// clockTolerance is the accepted difference between the clocks of two machines.
const clockTolerance = 5 * time.Minute

func checkCertificates(_ context.Context, m *Machine, c *config.Node, report reportFunc) {
	switch c.Command.Type {
	case "Start":
		for _, member := range c.Command.Start.Members { // the end of these means nothing
			checkCertificate(m, member.Cert, false, report)
		}
	case "Join":
		checkCertificate(m, c.Command.ServiceCert, true, report)
	case "Auto":
		for _, member := range c.Command.Start.Members {
			checkCertificate(m, member.Cert, false, report)
		}
		if _, err := m.ReadBounded(c.Command.ServiceCert); !errors.Is(err, fs.ErrNotExist) {
			checkCertificate(m, c.Command.ServiceCert, false, report) // the node keeps it current
		}
	case "Recover":
		checkCertificate(m, c.Command.Recover.PreviousIdentity, false, report)
	}
}

func checkCertificate(m *Machine, name string, checkExpiry bool, report reportFunc) {
	text, err := m.ReadBounded(name)
	if err != nil {
		report(Fault, "%v: name the file of a certificate that this process can read", err)
		return
	}
	certs, err := keys.ParseCertsPEM(text)
	if err != nil {
		report(Fault, "%s: %v: get the certificate again from its owner", name, err)
		return
	}
	// A file may keep the certificates that were replaced.
	cert := slices.MaxFunc(certs, func(a, b *x509.Certificate) int {
		return a.NotAfter.Compare(b.NotAfter)
	})
	now, until := m.Now(), cert.NotAfter.UTC().Format(time.RFC3339)
	switch left := cert.NotAfter.Sub(now); {
	case cert.NotBefore.After(now.Add(clockTolerance)):
		report(Fault, "%s is valid from %s, but the clock says %s: set the clock", name,
			cert.NotBefore.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	case !checkExpiry:
		report(OK, "%s can be read", name)
	case left < 0:
		report(Warning, "%s expired at %s, so the node joins only if members renewed it: get the service's present certificate from a member",
			name, until)
	case left < minCertValidity:
		report(Warning, "%s expires at %s: ask the members to renew the service's certificate",
			name, until)
	default:
		report(OK, "%s is valid until %s", name, until)
	}
}

// checkCollateral probes a server only if the configuration names one of its own. The default is
// Intel's, which a machine that is only examined leaves alone.
func checkCollateral(ctx context.Context, m *Machine, c *config.Node, report reportFunc) {
	url := c.Attestation.PCCS
	if url == "" || fetch.PCCSBaseURL(url) == fetch.PCS {
		return
	}
	if err := m.ProbeCollateral(ctx, url); err != nil {
		report(Fault, "attestation.pccs_url: %v: start that server, or name another one", err)
		return
	}
	report(OK, "the server of attestation.pccs_url has Intel's collateral")
}
