// Package config reads the node's configuration file: CCF 7's JSON, or the same in YAML.
// CONCORDAT_* variables and --set flags override it.
//
// It knows every key of CCF 7's schema, and those of CCF 2 to 6. Each has its effect, is refused,
// or is named as without effect: always with the tag "why", and with the tags "commands" and
// "platforms" on a node of another kind. An unknown key is an error that names its path.
// Nothing in the file is guessed: the error for a wrong type, size or time names its path. null
// means the same as leaving a key out.
package config

// Node is the whole file. Members have CCF's names and meaning (its configuration schema). Those
// marked "Concordat's own" exist only here.
type Node struct {
	Network           Network          `key:"network,required"`
	Command           Command          `key:"command,required"`
	NodeCertificate   NodeCertificate  `key:"node_certificate"`
	NodeDataFile      string           `key:"node_data_json_file,path"`
	ServiceDataFile   string           `key:"service_data_json_file,path" commands:"Start|Recover|Auto"`
	Operator          Operator         `key:"operator"`
	Attestation       Attestation      `key:"attestation"`
	Ledger            Ledger           `key:"ledger"`
	Snapshots         Snapshots        `key:"snapshots"`
	Models            Models           `key:"models"`
	Keyring           Keyring          `key:"keyring"`
	Logging           Logging          `key:"logging"`
	Consensus         Consensus        `key:"consensus"`
	LedgerSignatures  Signatures       `key:"ledger_signatures"`
	JWT               JWT              `key:"jwt"`
	Output            Output           `key:"output_files,path"`
	Cleanup           Cleanup          `key:"files_cleanup"`
	PendingTimeout    Duration         `key:"pending_node_timeout"`
	TickInterval      Duration         `key:"tick_interval,idle" why:"the node reads the machine's clock"`
	SlowIO            Duration         `key:"slow_io_logging_threshold,idle" why:"slow disks show in the time to commit"`
	ClientInterface   string           `key:"node_client_interface,idle" why:"the system chooses the local address of connections to other nodes"`
	ConnectionTimeout Duration         `key:"client_connection_timeout,idle" why:"connections to other nodes have a limit of their own"`
	IdleTimeout       *Duration        `key:"idle_connection_timeout,nullable"`
	WorkerThreads     uint64           `key:"worker_threads,idle" why:"all processors are used"`
	Memory            Memory           `key:"memory,idle" why:"there are no buffers between a host and an enclave"`
	IgnoreFirstTerm   bool             `key:"ignore_first_sigterm"`
	MessageLimit      Size             `key:"node_to_node_message_limit,idle" why:"connections between nodes use TLS"`
	NodeToNode        any              `key:"node_to_node,idle" why:"messages between nodes have a fixed limit"`
	HistoricalLimit   Size             `key:"historical_cache_soft_limit"`
	IdentityHistory   any              `key:"identity_history_fetch,idle" why:"the identities of earlier services are read when somebody asks for them"`
	Sealing           *SealingRecovery `key:"sealing_recovery"`
	Observability     any              `key:"observability,idle" why:"nothing is sent to a collector; see GET /node/metrics and the log"`
	// Of CCF 2 to 6.
	Enclave any `key:"enclave,idle" why:"this program is the node, and an application in C++ has to be written anew; if the section asks for an enclave, the node starts only in one, or with attestation.platform"`

	given []givenKey `key:"-"`
}

// Network has the addresses on which the node listens.
type Network struct {
	NodeToNode Address              `key:"node_to_node_interface,required"`
	RPC        map[string]Interface `key:"rpc_interfaces,required"`
	// Of CCF 7.0.22, where it has no effect either.
	NodeToNodeTLS any `key:"node_to_node_tls_interface,idle" why:"connections at node_to_node_interface use TLS"`
	// Of CCF 3 to 6.
	ACME any `key:"acme,idle" why:"no certificates are fetched from authorities: put a proxy in front of the node"`
}

// Address is an address to bind to, and one to publish.
type Address struct {
	Bind      string `key:"bind_address,required"`
	Published string `key:"published_address"`
}

// Interface is one listening address for clients. Raw is the object as the file has it, because
// /node/network/nodes returns it.
type Interface struct {
	Bind              string              `key:"bind_address,required"`
	Published         string              `key:"published_address"`
	Protocol          string              `key:"protocol,one of:tcp|udp"`
	AppProtocol       string              `key:"app_protocol,one of:HTTP1|HTTP2"`
	SoftCap           *uint64             `key:"max_open_sessions_soft"`
	HardCap           *uint64             `key:"max_open_sessions_hard"`
	HTTP              HTTP                `key:"http_configuration"`
	Endorsement       Endorsement         `key:"endorsement"`
	Accepted          []string            `key:"accepted_endpoints"`
	ForwardingTimeout *uint64             `key:"forwarding_timeout_ms"`
	Redirections      map[string]Redirect `key:"redirections"`
	Features          []string            `key:"enabled_operator_features"` // nil if absent: see frontend.InterfaceRules
	// Concordat's own: use X25519MLKEM768 with clients that offer it, unless false.
	HybridKeyExchange *bool `key:"hybrid_key_exchange"`
	// Concordat's own: pages of other origins that may use the interface.
	CORS *CORS `key:"cors"`
	// Concordat's own: the most sessions of one address.
	PerAddress *uint64        `key:"max_open_sessions_per_address"`
	Raw        map[string]any `key:"-raw"`
}

// HTTP has the limits for requests on one interface.
type HTTP struct {
	MaxBody    Size   `key:"max_body_size"`
	MaxHeader  Size   `key:"max_header_size"`
	MaxHeaders uint64 `key:"max_headers_count"`
	MaxStreams uint64 `key:"max_concurrent_streams_count"`
	Window     Size   `key:"initial_window_size"`
	MaxFrame   Size   `key:"max_frame_size"`
	MaxTarget  Size   `key:"max_request_target_size"`
	// Concordat's own: memory for all unanswered requests together.
	Unfinished Size `key:"max_unfinished_requests_size"`
}

// Endorsement selects the certificate that an interface presents.
type Endorsement struct {
	Authority string `key:"authority,one of:Service|Node|Unsecured|ACME"`
	ACME      any    `key:"acme_configuration,idle" why:"no certificates are fetched from authorities: put a proxy in front of the node"`
}

// Redirect tells where to send requests for a node of another role.
type Redirect struct {
	Kind   string `key:"kind,required,one of:NodeByRole|StaticAddress"`
	Target Target `key:"target"`
}

// Target is the destination of a redirection.
type Target struct {
	Role      string `key:"role,one of:primary|backup"`
	Interface string `key:"interface"`
	Address   string `key:"address"`
}

// Operator is who runs the node. It is Concordat's own.
type Operator struct {
	Cert string `key:"certificate_file,path"`
	Key  string `key:"private_key_file,path"`
}

// Command selects what the node does.
type Command struct {
	Type        string  `key:"type,required,one of:Start|Join|Recover|Auto"`
	ServiceCert string  `key:"service_certificate_file,path"`
	Start       Start   `key:"start" commands:"Start|Auto"`
	Join        Join    `key:"join"`
	Recover     Recover `key:"recover"`
}

// Start creates a new service.
type Start struct {
	Constitution   []string      `key:"constitution_files,path"`
	Members        []Member      `key:"members"`
	Service        ServiceConfig `key:"service_configuration"`
	CertDays       uint64        `key:"initial_service_certificate_validity_days"`
	ServiceSubject string        `key:"service_subject_name"`
	COSE           *COSE         `key:"cose_signatures"`
	// Concordat's own: each of these operators gets one seat in the new service.
	Operators []string `key:"operator_certificate_files,path"`
	// Concordat's own: the service is closed to strangers from its first entry on.
	Closed bool `key:"closed"`
}

// Member is one of the first members of the consortium.
type Member struct {
	Cert          string `key:"certificate_file,required,path"`
	EncryptionKey string `key:"encryption_public_key_file,path"`
	Data          string `key:"data_json_file,path"`
	RecoveryRole  string `key:"recovery_role,one of:NonParticipant|Participant|Owner"`
}

// ServiceConfig is the first row of the service's own configuration.
type ServiceConfig struct {
	Threshold       uint64  `key:"recovery_threshold"`
	NodeCertDays    *uint64 `key:"maximum_node_certificate_validity_days"`
	ServiceCertDays *uint64 `key:"maximum_service_certificate_validity_days"`
	Window          *uint64 `key:"recent_cose_proposals_window_size"`
	Reconfiguration string  `key:"reconfiguration_type"`
	Consensus       string  `key:"consensus,idle,one of:CFT" why:"there is one kind of consensus"`
	// Concordat's own: deal recovery shares that members can check.
	VerifiableShares bool `key:"verifiable_shares"`
}

// COSE names the issuer and subject of the service's signatures.
type COSE struct {
	Issuer  string `key:"issuer,required"`
	Subject string `key:"subject,required"`
}

// Join joins a running service.
type Join struct {
	Target         string   `key:"target_rpc_address" commands:"Join|Auto"`
	Retry          Duration `key:"retry_timeout" commands:"Join|Auto"`
	FollowRedirect bool     `key:"follow_redirect" commands:"Join|Auto"`
	FetchSnapshot  bool     `key:"fetch_recent_snapshot" commands:"Join|Auto"`
	FetchAttempts  uint64   `key:"fetch_snapshot_max_attempts" commands:"Join|Auto"`
	FetchInterval  Duration `key:"fetch_snapshot_retry_interval" commands:"Join|Auto"`
	FetchMax       Size     `key:"fetch_snapshot_max_size" commands:"Join|Auto"`
	Statement      string   `key:"host_data_transparent_statement_path,idle" why:"members list the host data they trust"`
	// Concordat's own: after starting from a snapshot, also fetch the ledger before it, later.
	FetchLedger bool `key:"fetch_ledger"`
}

// Recover continues the ledger of a service that is gone.
type Recover struct {
	CertDays         uint64       `key:"initial_service_certificate_validity_days" commands:"Recover|Auto"`
	PreviousIdentity string       `key:"previous_service_identity_file,path" commands:"Recover"`
	PreviousSealed   string       `key:"previous_sealed_ledger_secret_location,path" commands:"Recover|Join"`
	Constitution     []string     `key:"constitution_files,idle" why:"the ledger has the constitution, and members change it with set_constitution; a node that may recover refuses this key"`
	SelfHealing      *SelfHealing `key:"self_healing_open" commands:"Recover"`
}

// NodeCertificate sets the content of the node's certificate. The service uses its curve too.
type NodeCertificate struct {
	Subject string   `key:"subject_name"`
	SANs    []string `key:"subject_alt_names"`
	Curve   string   `key:"curve_id,one of:Secp384R1|Secp256R1"`
	Days    uint64   `key:"initial_validity_days"`
}

// Attestation names the platform of the node, and the sources of its evidence.
type Attestation struct {
	PolicyFile       string              `key:"snp_security_policy_file" platforms:"SNP"`
	UVMFile          string              `key:"snp_uvm_endorsements_file" platforms:"SNP"`
	EndorsementsFile string              `key:"snp_endorsements_file" platforms:"SNP|AzureSNP"`
	Servers          []EndorsementServer `key:"snp_endorsements_servers" platforms:"SNP|AzureSNP"`
	Environment      map[string]any      `key:"environment,idle" why:"write snp_security_policy_file, snp_uvm_endorsements_file and snp_endorsements_file instead"`
	// Concordat's own: the platform. "" means to detect it.
	Platform string `key:"platform,one of:|Virtual|SGX|SNP|AzureSNP|TDX"`
	// Concordat's own: accepts an SEV-SNP machine whose measurement is only a cloud's firmware.
	AllowFirmwareOnly bool `key:"snp_allow_firmware_only" platforms:"SNP"`
	// Concordat's own: the first rows of the members' table of minimum TCB versions, by CPUID.
	SNPFloor map[string]string `key:"snp_minimum_tcb_versions" platforms:"SNP|AzureSNP"`
	// Concordat's own: a server with Intel's collateral, and a folder that keeps all responses
	// about this machine.
	PCCS      string `key:"pccs_url" platforms:"SGX|TDX"`
	Directory string `key:"collateral_directory,path" platforms:"SGX|SNP|AzureSNP|TDX"`
	// Concordat's own: the first rows of the members' table of Intel platforms with flaws, by
	// status.
	IntelTCB map[string][]string `key:"intel_tcb_statuses" commands:"Start|Recover|Auto"`
	// Concordat's own: the key for sealing on the virtual platform. "" means no sealing.
	VirtualSealingKey string `key:"virtual_sealing_key_file,path" platforms:"Virtual"`
}

// EndorsementServer has the certificates of AMD's processors.
type EndorsementServer struct {
	Type  string `key:"type,one of:Azure|AMD|THIM"`
	URL   string `key:"url"`
	Tries uint64 `key:"max_retries_count"`
}

// Ledger has the settings of the ledger and of the state.
type Ledger struct {
	Directory string   `key:"directory,path"`
	ReadOnly  []string `key:"read_only_directories,path"`
	ChunkSize Size     `key:"chunk_size"`
	// Concordat's own: an HTTP server that has old ledger files, see package node/storage/archive.
	ArchiveURL string `key:"archive_url"`
	// Concordat's own: what "committed" guarantees about this machine's disk.
	Sync string `key:"sync,one of:commit|async|none"`
	// Concordat's own: a directory for state that does not fit in memory. It is sealed under keys
	// that exist only in memory. "" keeps all state in memory.
	State string `key:"state_directory,path"`
	// Concordat's own: memory for the values that were last written, or read from that directory.
	StateCache Size `key:"state_cache_size"`
	// Concordat's own: the free disk space below which operators are warned, and below which users
	// may not write. Package node/storage/capacity defines the rules for a small disk.
	FreeWarning Size `key:"free_space_warning"`
	FreeReserve Size `key:"free_space_reserve"`
	// Concordat's own: how often old files are read again, and in which part of the time.
	ScrubInterval Duration `key:"scrub_interval"`
	ScrubPercent  uint64   `key:"scrub_percent"`

	MaxTransaction Size `key:"max_transaction_size"`
	MaxRead        Size `key:"max_read_size,idle" why:"the ledger is read in pieces of a fixed size"`
	MaxPending     Size `key:"max_pending_append_bytes,idle" why:"consensus.max_uncommitted_tx_count holds writers back"`
}

// Snapshots has the settings for making snapshots. Nodes that join or recover use them.
type Snapshots struct {
	Directory string        `key:"directory,path"`
	TxCount   *uint64       `key:"tx_count"`      // nil makes them as the ledger grows
	Interval  Duration      `key:"time_interval"` // 0 makes none by time
	MinTx     uint64        `key:"min_tx_count"`  // makes one after more than this many transactions
	ReadOnly  string        `key:"read_only_directory,path"`
	Backup    SnapshotFetch `key:"backup_fetch"`
	// Receipt is the form of the receipt at the end of a snapshot. It is beyond CCF.
	Receipt string `key:"receipt_format,one of:json|cose"`
}

// Count returns the transactions from one snapshot to the next, 0 if none is made by count.
func (s *Snapshots) Count() uint64 {
	if s.TxCount == nil {
		return 0
	}
	return *s.TxCount
}

// SnapshotFetch makes backups write the snapshots of the primary too, or else fetch them.
type SnapshotFetch struct {
	Enabled   bool     `key:"enabled"`
	Attempts  uint64   `key:"max_attempts"`
	Interval  Duration `key:"retry_interval"`
	Interface string   `key:"target_rpc_interface,idle" why:"snapshots come over the connections between nodes"`
	MaxSize   Size     `key:"max_size"`
}

// Models has the folders and limits for the models that members vote in. It is Concordat's own.
type Models struct {
	Directory string   `key:"directory,path"` // "" is the folder models beside the ledger's
	ReadOnly  []string `key:"read_only_directories,path"`
	MaxFile   Size     `key:"max_file_size"`
	Timeout   Duration `key:"timeout"`
	Threads   uint64   `key:"threads"` // of one inference
	// 0 in these means a share of the machine.
	MaxMemory         Size   `key:"max_memory"`
	MaxRun            Size   `key:"max_run_memory"`
	MaxConcurrentRuns uint64 `key:"max_concurrent_runs"`
}

// Keyring is Concordat's own. It says where a node stores the keys of erasable data.
type Keyring struct {
	Directory string `key:"directory,path"` // "" is the folder keyring beside the ledger's
}

// Cleanup removes old files that are not needed, or that are elsewhere too. Nil removes none.
type Cleanup struct {
	Snapshots *uint64  `key:"max_snapshots"`
	Chunks    *uint64  `key:"max_committed_ledger_chunks"`
	Interval  Duration `key:"interval"` // 0 removes none either
}

// Enabled reports whether files may be removed.
func (c *Cleanup) Enabled() bool {
	return c.Interval.Duration > 0 && (c.Snapshots != nil || c.Chunks != nil)
}

// Logging has the settings of the log.
type Logging struct {
	Format    string `key:"format,one of:Text|Json"`
	HostLevel string `key:"host_level"`
}

// NoticeLevel is the value of logging.host_level that leaves out the line for each request. Folders
// of nodes store it.
const NoticeLevel = "Notice"

// OmitsRequests reports whether the log has no line for each request.
func (l Logging) OmitsRequests() bool { return l.HostLevel == NoticeLevel }

// Consensus holds the timeouts of a group.
type Consensus struct {
	MessageTimeout  Duration `key:"message_timeout"`  // between two heartbeats of the primary
	ElectionTimeout Duration `key:"election_timeout"` // time without a heartbeat before a backup stands for election
	DrainTimeout    Duration `key:"drain_timeout"`    // how long a stopping node waits for a quorum without it
	MaxUncommitted  uint64   `key:"max_uncommitted_tx_count"`
	Type            string   `key:"type,idle,one of:CFT" why:"there is one kind of consensus"` // of CCF 2 to 6
}

// Signatures bound how long a transaction waits for its signature. Within the bounds, the node
// signs as soon as it has the time.
type Signatures struct {
	TxCount uint64   `key:"tx_count"`
	Delay   Duration `key:"delay"`
	Mode    string   `key:"mode,one of:Dual"`
	// Concordat's own: signatures a second in the long run, and in a burst. Without a rate
	// the node has one of its own, which clients that wait for commit do not feel.
	Rate  *uint64 `key:"rate"`
	Burst uint64  `key:"burst"`
	// Concordat's own: what else the primary gathers for each root, for receipts that
	// rest on more than the service's key.
	Majority bool `key:"majority"`
	MLDSA    bool `key:"mldsa"`
}

// JWT sets how often the primary fetches the keys of token issuers.
type JWT struct {
	RefreshInterval Duration `key:"key_refresh_interval"`
	MaxResponse     Size     `key:"key_refresh_max_response_size,idle" why:"answers of issuers have a fixed limit"`
}

// Output names the files that a node writes when it starts. An empty name writes no file.
type Output struct {
	NodeCert     string `key:"node_certificate_file,path"`
	PID          string `key:"pid_file,path"`
	NodeAddress  string `key:"node_to_node_address_file,path"`
	RPCAddresses string `key:"rpc_addresses_file,path"`
	Sealed       string `key:"sealed_ledger_secret_location,path"`
	// Concordat's own: the proposal with which members trust a joining node.
	Proposal string `key:"join_proposal_file,path" commands:"Join|Auto"`
}

// Memory has the sizes of CCF's ring buffers.
type Memory struct {
	Circuit  Size `key:"circuit_size"`
	Message  Size `key:"max_msg_size"`
	Fragment Size `key:"max_fragment_size"`
}
