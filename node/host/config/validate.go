package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
)

// maxStateCache is within what the 32-bit offsets of the cache reach.
const maxStateCache = 256 << 30

// validate refuses values that have the right type but make no sense.
func (n *Node) validate() error {
	if len(n.Network.RPC) == 0 {
		return errors.New("network.rpc_interfaces: at least one interface is needed")
	}
	if err := validateAddress("network.node_to_node_interface.bind_address",
		n.Network.NodeToNode.Bind); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(n.Network.RPC)) {
		i := n.Network.RPC[name]
		if err := i.validate("network.rpc_interfaces." + name); err != nil {
			return err
		}
		n.Network.RPC[name] = i
	}
	if err := n.NodeCertificate.validate(); err != nil {
		return err
	}
	if n.Ledger.ChunkSize.Bytes == 0 || n.Ledger.ChunkSize.Bytes > math.MaxUint32 {
		return fmt.Errorf("ledger.chunk_size: %s: want 1 byte to %d", n.Ledger.ChunkSize.Text,
			uint32(math.MaxUint32))
	}
	if size := n.Ledger.StateCache; size.Bytes > maxStateCache {
		return fmt.Errorf("ledger.state_cache_size: %s: want at most 256GB", size.Text)
	}
	if n.LedgerSignatures.TxCount == 0 {
		return errors.New("ledger_signatures.tx_count: want at least 1")
	}
	if r := n.LedgerSignatures.Rate; r != nil && *r == 0 || n.LedgerSignatures.Burst == 0 {
		return errors.New("ledger_signatures.rate and ledger_signatures.burst: want at least 1")
	}
	if err := n.Consensus.validate(); err != nil {
		return err
	}
	if i := n.JWT.RefreshInterval.Duration; i < minRefreshInterval {
		return fmt.Errorf("jwt.key_refresh_interval: %s: want at least %s (a bare number counts microseconds)", i, minRefreshInterval)
	}
	if err := errors.Join(n.validateFileSettings(), n.Models.validate()); err != nil {
		return err
	}
	if (n.Operator.Cert == "") != (n.Operator.Key == "") {
		return errors.New("operator: certificate_file and private_key_file belong together: name both, as `concordat keygen` made them, or none")
	}
	switch n.Command.Type {
	case "Start":
		return errors.Join(n.Command.Start.validate(), n.validateCertDays())
	case "Join":
		return n.Command.Join.validate()
	case "Recover":
		return cmp.Or(n.Command.Recover.validate(n.Command.ServiceCert), n.validateElection())
	case "Auto":
		return n.validateAuto()
	}
	return nil
}

// minInterval is the shortest interval between repeated tasks, so that the node also does other
// work.
const minInterval = time.Millisecond

// validateFileSettings checks the settings for the regular creation and removal of files and rows.
func (n *Node) validateFileSettings() error {
	s, c := &n.Snapshots, &n.Cleanup
	for _, d := range []struct {
		at string
		Duration
		off bool // 0 turns it off
	}{
		{"snapshots.time_interval", s.Interval, true}, {"snapshots.backup_fetch.retry_interval", s.Backup.Interval, false},
		{"files_cleanup.interval", c.Interval, true}, {"pending_node_timeout", n.PendingTimeout, true},
	} {
		if d.Duration.Duration < minInterval && !(d.off && d.Duration.Duration == 0) {
			return fmt.Errorf("%s: %s: want at least %s (a bare number counts microseconds)", d.at,
				d.Duration.Duration, minInterval)
		}
	}
	switch {
	case s.Backup.Attempts == 0:
		return errors.New("snapshots.backup_fetch.max_attempts: want at least 1")
	case n.Ledger.ArchiveURL != "" && !isPlainURL(n.Ledger.ArchiveURL): // it may have a password
		return errors.New("ledger.archive_url: want http://HOST:PORT or https://HOST:PORT, as concordat backup serve prints it, without a user, a password or a query")
	case n.Ledger.ScrubPercent < 1 || n.Ledger.ScrubPercent > 100:
		return errors.New("ledger.scrub_percent: want 1 to 100; to read no file again, set ledger.scrub_interval to 0s")
	case !c.Enabled():
	case c.Snapshots != nil && *c.Snapshots == 0:
		return errors.New("files_cleanup.max_snapshots: want at least 1, or leave it out to keep all")
	case c.Chunks != nil && len(n.Ledger.ReadOnly) == 0 && n.Ledger.ArchiveURL == "":
		return errors.New("files_cleanup.max_committed_ledger_chunks: ledger.read_only_directories is empty: name a folder that has copies, or set ledger.archive_url, since nothing is removed without a copy")
	}
	return nil
}

// isPlainURL reports whether a URL has only the scheme of HTTP, a host and perhaps a path.
func isPlainURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" &&
		!strings.ContainsAny(text, "@?#")
}

// maxModelThreads is more than any machine has processors.
const maxModelThreads = 4096

func (m *Models) validate() error {
	switch {
	case m.Timeout.Duration < minInterval:
		return fmt.Errorf("models.timeout: %s: want at least %s (a bare number counts microseconds)", m.Timeout.Duration, minInterval)
	case m.Threads == 0 || m.Threads > maxModelThreads:
		return fmt.Errorf("models.threads: want 1 to %d", maxModelThreads)
	case m.MaxConcurrentRuns > maxModelThreads:
		return fmt.Errorf("models.max_concurrent_runs: want at most %d, or 0 for half of the processors", maxModelThreads)
	}
	return nil
}

// minRefreshInterval is the shortest interval between requests to token issuers, so that a node
// does not flood them.
const minRefreshInterval = time.Second

// Bounds of the timeouts. Below the first one a busy machine holds elections all the time. Above
// the last one it takes too long to notice that a service has no primary.
const (
	minMessageTimeout  = time.Millisecond
	maxElectionTimeout = 10 * time.Minute
	// minElectionRatio is the least ratio of the election timeout to the message timeout: so many
	// heartbeats may be lost before an election.
	minElectionRatio = 2
)

// validate refuses timeouts under which no primary could stay primary.
func (c *Consensus) validate() error {
	message, election := c.MessageTimeout.Duration, c.ElectionTimeout.Duration
	switch {
	case message < minMessageTimeout:
		return fmt.Errorf("consensus.message_timeout: %s: want at least %s (a bare number counts microseconds)", message, minMessageTimeout)
	case election < minElectionRatio*message:
		return fmt.Errorf("consensus.election_timeout: %s: want at least %d times consensus.message_timeout, which is %s", election, minElectionRatio, message)
	case election > maxElectionTimeout:
		return fmt.Errorf("consensus.election_timeout: %s: want at most %s", election,
			maxElectionTimeout)
	}
	return nil
}

// minRetryInterval is the shortest interval between requests to join, so that a node does not flood
// its target.
const minRetryInterval = time.Millisecond

func (j *Join) validate() error {
	if j.Target == "" {
		return errors.New("command.join.target_rpc_address: missing: name an RPC address of a node of the service, HOST:PORT")
	}
	if err := validateAddress("command.join.target_rpc_address", j.Target); err != nil {
		return err
	}
	return j.validateRetry()
}

func (j *Join) validateRetry() error {
	if j.Retry.Duration < minRetryInterval {
		return fmt.Errorf("command.join.retry_timeout: %s: want at least %s (a bare number counts microseconds)", j.Retry.Duration, minRetryInterval)
	}
	return nil
}

// validate demands what distinguishes the service's own ledger from any other. The ledger has the
// longest validity that the service allows, so this only checks the bound of all certificates.
func (r *Recover) validate(newCert string) error {
	switch r.PreviousIdentity {
	case "":
		return errors.New("command.recover.previous_service_identity_file: missing: name the certificate of the service whose ledger is recovered")
	case newCert:
		return fmt.Errorf("command.recover.previous_service_identity_file: %s is also command.service_certificate_file, where the new service's certificate is written: give them different names", newCert)
	}
	return r.validateSuccessor()
}

// validateSuccessor checks what a node with command.type Auto needs for a recovery too.
func (r *Recover) validateSuccessor() error {
	if len(r.Constitution) > 0 {
		return errors.New("command.recover.constitution_files: a recovered service keeps the constitution of its ledger: leave the key out, and let members change that with set_constitution")
	}
	if r.CertDays == 0 || r.CertDays > maxDays {
		return fmt.Errorf("command.recover.initial_service_certificate_validity_days: %d: want 1 to %d", r.CertDays, maxDays)
	}
	return nil
}

// defaultMaxDays is the longest validity of a certificate, unless the service's configuration sets
// another one. maxDays bounds that setting (a century).
const (
	defaultMaxDays = 365
	maxDays        = 36500
)

// validateCertDays compares the validity of the first certificates with the longest one that the
// service will allow.
func (n *Node) validateCertDays() error {
	const service = "command.start.service_configuration."
	s := n.Command.Start.Service
	for _, d := range []struct {
		at, maxAt string
		days      uint64
		limit     *uint64
	}{
		{"node_certificate.initial_validity_days", service + "maximum_node_certificate_validity_days", n.NodeCertificate.Days, s.NodeCertDays},
		{"command.start.initial_service_certificate_validity_days", service + "maximum_service_certificate_validity_days", n.Command.Start.CertDays, s.ServiceCertDays},
	} {
		limit := uint64(defaultMaxDays)
		if d.limit != nil {
			limit = *d.limit
		}
		if limit == 0 || limit > maxDays {
			return fmt.Errorf("%s: %d: want 1 to %d", d.maxAt, limit, maxDays)
		}
		if d.days == 0 || d.days > limit {
			return fmt.Errorf("%s: %d: want 1 to %d, which is %s", d.at, d.days, limit, d.maxAt)
		}
	}
	return nil
}

func (s *Start) validate() error {
	if len(s.Constitution) == 0 {
		return errors.New("command.start.constitution_files: at least one file is needed (concordat gov constitution prints the default)")
	}
	if len(s.Members) == 0 {
		return errors.New("command.start.members: a service needs at least one member")
	}
	for i, m := range s.Members {
		if m.EncryptionKey == "" && m.RecoveryRole != "" && m.RecoveryRole != "NonParticipant" {
			return fmt.Errorf("command.start.members[%d].recovery_role: a member without an encryption key gets no recovery share: name encryption_public_key_file, or leave the role out", i)
		}
	}
	return nil
}

func validateAddress(at, address string) error {
	if _, _, err := net.SplitHostPort(address); err != nil {
		return fmt.Errorf("%s: %q: want HOST:PORT, e.g. 127.0.0.1:8000", at, address)
	}
	return nil
}

func (i *Interface) validate(at string) error {
	if err := validateAddress(at+".bind_address", i.Bind); err != nil {
		return err
	}
	if i.Published != "" {
		if err := validateAddress(at+".published_address", i.Published); err != nil {
			return err
		}
	}
	if i.Protocol == "udp" {
		return fmt.Errorf("%s.protocol: udp is not served by this version: leave the key out, or set it to tcp", at)
	}
	for k, text := range i.Accepted {
		if _, err := regexp.Compile(text); err != nil {
			return fmt.Errorf("%s.accepted_endpoints[%d]: %q is no regular expression: braces of a path template need a backslash, \\\\{ \\\\}", at, k, text)
		}
	}
	if err := i.validateSessionCaps(at); err != nil {
		return err
	}
	if err := i.HTTP.validate(at + ".http_configuration"); err != nil {
		return err
	}
	if err := i.CORS.validate(at + ".cors"); err != nil {
		return err
	}
	if t := i.ForwardingTimeout; t != nil && (*t == 0 || *t > maxForwarding) {
		return fmt.Errorf("%s.forwarding_timeout_ms: want 1 to %d", at, maxForwarding)
	}
	for key, r := range i.Redirections {
		if key != "to_primary" && key != "to_backup" {
			return fmt.Errorf("%s.redirections.%s: unknown key", at, key)
		}
		if r.Kind == "StaticAddress" && r.Target.Address == "" {
			return fmt.Errorf("%s.redirections.%s.target.address: missing: a StaticAddress needs one", at, key)
		}
	}
	return nil
}

func (i *Interface) validateSessionCaps(at string) error {
	soft, hard := uint64(DefaultSoftCap), uint64(DefaultHardCap)
	if i.SoftCap != nil {
		soft = *i.SoftCap
	}
	if i.HardCap != nil {
		hard = *i.HardCap
	}
	if i.SoftCap != nil && i.HardCap == nil && soft > hard {
		return fmt.Errorf("%s.max_open_sessions_soft: %d is above the default of max_open_sessions_hard, %d: set both", at, soft, hard)
	}
	switch {
	case soft == 0 || hard == 0:
		return fmt.Errorf("%s: max_open_sessions_soft and max_open_sessions_hard: want at least 1",
			at)
	case i.HardCap != nil && i.SoftCap != nil && soft > hard:
		return fmt.Errorf("%s: max_open_sessions_soft is above max_open_sessions_hard", at)
	case i.PerAddress != nil && (*i.PerAddress == 0 || *i.PerAddress > maxSessions):
		return fmt.Errorf("%s.max_open_sessions_per_address: want 1 to %d", at, uint64(maxSessions))
	case soft > maxSessions || hard > maxSessions:
		return fmt.Errorf("%s: max_open_sessions_soft and max_open_sessions_hard: want at most %d",
			at, uint64(maxSessions))
	}
	return nil
}

// Bounds for the settings of an interface.
const (
	maxSessions   = 1 << 24
	maxForwarding = 600_000 // milliseconds that a client waits for a response of the primary
	maxHTTPSize   = 1 << 30 // bytes, of a body or a header
	maxUnfinished = 1 << 40 // bytes, of all requests together
	maxHeaders    = 1 << 16
	minFrame      = 16 << 10 // RFC 9113 6.5.2
	maxFrame      = 1<<24 - 1
	maxFrameInCCF = 1 << 24 // CCF's schema allows one byte more than the protocol
)

func (h *HTTP) validate(at string) error {
	for _, s := range []struct {
		key  string
		size Size
	}{
		{"max_body_size", h.MaxBody}, {"max_header_size", h.MaxHeader}, {"initial_window_size", h.Window},
	} {
		if s.size.Text != "" && (s.size.Bytes == 0 || s.size.Bytes > maxHTTPSize) {
			return fmt.Errorf("%s.%s: %s: want 1 byte to 1GB", at, s.key, s.size.Text)
		}
	}
	body := h.OrDefault().MaxBody
	if u := h.Unfinished; u.Text != "" && (u.Bytes < body.Bytes || u.Bytes > maxUnfinished) {
		return fmt.Errorf("%s.max_unfinished_requests_size: %s: want at least max_body_size, which is %s, and at most 1TB", at, u.Text, body.Text)
	}
	if f := h.MaxFrame; f.Text != "" && (f.Bytes < minFrame || f.Bytes > maxFrameInCCF) {
		return fmt.Errorf("%s.max_frame_size: %s: want 16KB to 16MB", at, f.Text)
	}
	if h.MaxFrame.Bytes == maxFrameInCCF {
		h.MaxFrame.Bytes = maxFrame
	}
	if h.MaxHeaders > maxHeaders {
		return fmt.Errorf("%s.max_headers_count: %d: want at most %d", at, h.MaxHeaders, maxHeaders)
	}
	if h.MaxStreams > math.MaxInt32 {
		return fmt.Errorf("%s.max_concurrent_streams_count: %d: want at most %d", at,
			h.MaxStreams, math.MaxInt32)
	}
	return nil
}

// validate checks the form of subject_alt_names. The operator must know that the addresses are
// right.
func (c *NodeCertificate) validate() error {
	for k, san := range c.SANs {
		kind, value, _ := strings.Cut(san, ":")
		ok := kind == "dNSName" && value != "" || kind == "iPAddress" && net.ParseIP(value) != nil
		if !ok {
			return fmt.Errorf("node_certificate.subject_alt_names[%d]: %q: want iPAddress:ADDRESS or dNSName:NAME", k, san)
		}
	}
	return nil
}
