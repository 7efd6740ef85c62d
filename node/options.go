package node

import (
	"crypto/elliptic"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger/base/foreign"
	"concordat/ledger/keys"
	"concordat/node/attest"
	"concordat/node/cluster/boot"
	"concordat/node/cluster/membership"
	"concordat/node/host/config"
	"concordat/node/host/oslimits"
	"concordat/node/host/outputs"
	"concordat/node/serve/endpoints"
	"concordat/node/serve/http/frontend"
	"concordat/node/storage/capacity"
)

// Options are the configuration of a node, and what a configuration file cannot say.
type Options struct {
	Config   *config.Node
	Dir      string // relative paths of the configuration start here
	Platform attest.Provider
	// Sealer keeps secrets for later processes; nil where the platform cannot.
	Sealer *attest.KeySealer
	// Verifiers replace the default ones of the same format, as with other roots or collateral.
	Verifiers attest.Registry
	Log       *slog.Logger
	Now       func() time.Time
	// Random is crypto/rand's reader, except in tests. Go always makes ECDSA and RSA keys from
	// crypto/rand.
	Random  io.Reader
	Version string
	// AppEndpoints are native endpoints beside the JavaScript application's.
	AppEndpoints []frontend.Endpoint
	// App makes the application that is compiled in; nil for none.
	App endpoints.Native
	// Builtins are the applications that members may switch on, for a node without App.
	Builtins endpoints.Builtins
	// Observe, if set, is called with every request and its response. Context.Trace has what the
	// JavaScript application did. It sees everything in the clear, so Start refuses it unless the
	// platform is virtual.
	Observe func(*frontend.Context)
	// ReadDisk returns size and free space of a folder's file system; nil for capacity.Read.
	ReadDisk func(dir string) (capacity.Disk, error)
	// CloseEvidence, if set, takes the means to make evidence from the process. It is called when
	// the node has its identity and sealing keys, before any script runs. A Restarter then starts
	// no second node, and fails with a *RestartError.
	CloseEvidence func() error
	// Limits fit the node into those of its process. The zero value has none.
	Limits oslimits.Plan
	// Setback is what is known of the nodes before this one, with command.type Auto.
	Setback boot.Setback
}

func (o *Options) readDisk(dir string) (capacity.Disk, error) {
	if o.ReadDisk == nil {
		return capacity.Read(dir)
	}
	return o.ReadDisk(dir)
}

// configDir is where the paths of the configuration begin.
func (o *Options) configDir() config.Folder { return config.Folder(o.Dir) }

// resolvePath resolves a path of the configuration.
func (o *Options) resolvePath(name string) string { return o.configDir().Path(name) }

// Remedies for a file that cannot be read, for error messages.
const (
	remedyConstitution = "name a file that this node can read (`concordat gov constitution` prints the default)"
	remedyMember       = "name a file that this node can read (members make theirs with `concordat keygen`)"
)

// loadOperator reads who runs the node, nil if the configuration does not say.
func (o *Options) loadOperator() (*membership.Operator, error) {
	c := o.Config.Operator
	if c.Cert == "" {
		return nil, nil
	}
	cert, err := o.configDir().ReadText("operator.certificate_file", c.Cert, config.RemedyFile)
	if err != nil {
		return nil, err
	}
	key, err := o.configDir().ReadText("operator.private_key_file", c.Key, config.RemedyFile)
	if err != nil {
		return nil, err
	}
	operator, err := membership.ParseOperator(cert, key)
	if err != nil {
		return nil, fmt.Errorf("%w; restore %s and %s if they are damaged", err, c.Cert, c.Key)
	}
	return operator, nil
}

// keyCurve returns the curve of the node's and the service's key.
func (o *Options) keyCurve() elliptic.Curve {
	if o.Config.NodeCertificate.Curve == "Secp256R1" {
		return elliptic.P256()
	}
	return elliptic.P384()
}

// identityOptions returns the settings for certificates.
func (o *Options) identityOptions(hosts []string) (identityOptions, error) {
	c := o.Config
	if _, err := keys.ParseSubject(c.NodeCertificate.Subject); err != nil {
		return identityOptions{}, fmt.Errorf("node_certificate.subject_name: %w", err)
	}
	if _, err := keys.ParseSubject(c.Command.Start.ServiceSubject); err != nil {
		return identityOptions{}, fmt.Errorf("command.start.service_subject_name: %w", err)
	}
	sans, err := o.subjectAltNames(hosts)
	return identityOptions{
		curve: o.keyCurve(), nodeSubject: c.NodeCertificate.Subject, sans: sans,
		nodeDays:       int(c.NodeCertificate.Days),
		serviceSubject: c.Command.Start.ServiceSubject, serviceDays: int(c.Command.Start.CertDays),
	}, err
}

// subjectAltNames returns the configured names, or else the hosts by which clients connect.
func (o *Options) subjectAltNames(hosts []string) ([]keys.SAN, error) {
	var list []keys.SAN
	for _, text := range o.Config.NodeCertificate.SANs {
		s, err := keys.ParseSAN(text)
		if err != nil {
			return nil, fmt.Errorf("node_certificate.subject_alt_names: %w", err)
		}
		list = append(list, s)
	}
	if len(list) > 0 {
		return list, nil
	}
	for _, host := range hosts {
		if san := keys.HostSAN(host); !slices.Contains(list, san) {
			list = append(list, san)
		}
	}
	return list, nil
}

// readConstitution joins the configured files, with one line end between them.
func (o *Options) readConstitution() (string, error) {
	var texts []string
	for _, name := range o.Config.Command.Start.Constitution {
		b, err := o.configDir().ReadText("command.start.constitution_files", name,
			remedyConstitution)
		if err != nil {
			return "", err
		}
		texts = append(texts, string(b))
	}
	return strings.Join(texts, "\n"), nil
}

// readMembers reads the files of the members that a new service starts with.
func (o *Options) readMembers() ([]governance.FoundingMember, error) {
	var list []governance.FoundingMember
	for i, m := range o.Config.Command.Start.Members {
		what := fmt.Sprintf("command.start.members[%d]", i)
		cert, err := o.configDir().ReadText(what+".certificate_file", m.Cert, remedyMember)
		if err != nil {
			return nil, err
		}
		f := governance.FoundingMember{Name: m.Cert, CertPEM: string(cert)}
		if m.EncryptionKey != "" {
			key, err := o.configDir().ReadText(what+".encryption_public_key_file", m.EncryptionKey, remedyMember)
			if err != nil {
				return nil, err
			}
			f.EncryptionKey, f.Role = string(key), tables.RecoveryRole(m.RecoveryRole)
		}
		if f.Data, err = o.configDir().ReadJSON(what+".data_json_file", m.Data); err != nil {
			return nil, err
		}
		if err := o.checkClock(what, &f); err != nil {
			return nil, err
		}
		list = append(list, f)
	}
	return list, nil
}

// clockTolerance is the accepted difference between the clocks of a member's machine and this one.
const clockTolerance = 5 * time.Minute

// checkClock refuses a clock with a time before a member's certificate was made. Every certificate
// that this node makes would have wrong dates, too.
func (o *Options) checkClock(what string, m *governance.FoundingMember) error {
	cert, err := keys.ParseCertPEM([]byte(m.CertPEM))
	if err != nil {
		return nil // the check of the genesis returns a better error
	}
	if now := o.Now(); cert.NotBefore.After(now.Add(clockTolerance)) {
		return fmt.Errorf("%s.certificate_file: %s is valid from %s, but this machine's clock says %s: set the clock, or have the member make another certificate",
			what, m.Name, cert.NotBefore.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return nil
}

// serviceConfig returns the first row of the service's configuration.
func (o *Options) serviceConfig() tables.ServiceConfig {
	s := o.Config.Command.Start.Service
	c := tables.ServiceConfig{
		MaximumNodeCertificateValidityDays:    s.NodeCertDays,
		MaximumServiceCertificateValidityDays: s.ServiceCertDays,
		RecentCoseProposalsWindowSize:         s.Window,
		ReconfigurationType:                   s.Reconfiguration,
		RecoveryThreshold:                     s.Threshold,
		VerifiableShares:                      s.VerifiableShares,
	}
	return c
}

// validateStart refuses options with which a node must not start.
func (o *Options) validateStart() error {
	if err := o.checkHostLimits(); err != nil {
		return err // before any path is used
	}
	if err := o.checkOutputs(); err != nil {
		return err
	}
	if err := o.checkPID(); err != nil {
		return err // before checkLedgerDirEmpty, whose advice would be wrong while a node runs here
	}
	if o.Config.Command.Type == "Start" {
		if err := o.checkLedgerDirEmpty(); err != nil {
			return err
		}
	}
	return o.Config.CheckSealing(o.Sealer != nil)
}

// HeldError is the refusal to start a new service in a ledger directory with files. It stays until
// somebody changes the configuration or moves the files.
type HeldError struct{ reason string }

func (e *HeldError) Error() string { return e.reason }

// checkLedgerDirEmpty refuses to start a new service in a ledger directory with files. They would
// mix with the new ledger. Perhaps the operator only started a machine again, and wants no new
// service. A node that joins uses the files that it finds.
func (o *Options) checkLedgerDirEmpty() error {
	dir := o.resolvePath(o.Config.Ledger.Directory)
	entries, err := foreign.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("ledger.directory: %w: name a folder that is empty or does not exist",
			err)
	}
	if len(entries) == 0 {
		return nil
	}
	if !slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		return strings.HasPrefix(e.Name(), "ledger_")
	}) {
		return &HeldError{fmt.Sprintf("ledger.directory: %s already holds files, such as %s, that are no ledger: name a folder that is empty or does not exist", dir, entries[0].Name())}
	}
	return &HeldError{fmt.Sprintf("the ledger directory %s already holds files of a service, and a node never starts again where it stopped: set command.type to Join, with a node that runs as command.join.target_rpc_address, "+
		"or, if none runs any more, to Recover, with a copy of the service's certificate as command.recover.previous_service_identity_file", dir)}
}

// checkOutputs refuses output files that cannot be written. It comes before a service is made,
// whose certificate would be lost.
func (o *Options) checkOutputs() error {
	out := o.Config.Output
	service, proposal := o.Config.Command.ServiceCert, ""
	if o.Config.Command.Type == "Join" || o.isAuto() {
		service, proposal = "", out.Proposal // a joining node reads the certificate of the service
	}
	for _, f := range []struct{ what, name string }{
		{"output_files.pid_file", out.PID},
		{"output_files.node_certificate_file", out.NodeCert},
		{"command.service_certificate_file", service},
		{"output_files.node_to_node_address_file", out.NodeAddress},
		{"output_files.rpc_addresses_file", out.RPCAddresses},
		{"output_files.join_proposal_file", proposal},
	} {
		if f.name == "" {
			continue
		}
		path := o.resolvePath(f.name)
		if info, err := os.Stat(filepath.Dir(path)); err != nil || !info.IsDir() {
			return fmt.Errorf("%s: %s is not in a folder that exists: make the folder, or name another file", f.what, f.name)
		}
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			return fmt.Errorf("%s: %s is a folder: name a file", f.what, f.name)
		}
	}
	return nil
}

// checkPID refuses to start while the node of the PID file runs.
func (o *Options) checkPID() error {
	if o.Config.Output.PID == "" {
		return nil
	}
	if err := outputs.CheckPIDFileFree(o.resolvePath(o.Config.Output.PID)); err != nil {
		return fmt.Errorf("output_files.pid_file: %w", err)
	}
	return nil
}
