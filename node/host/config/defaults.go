package config

import "time"

// Default returns the configuration of an empty file: CCF 7's defaults,
// and those of Concordat's own keys (docs/REFERENCE.md).
func Default() Node {
	idle := Duration{60 * time.Second}
	return Node{
		Command: Command{
			ServiceCert: "service_cert.pem",
			Start:       Start{CertDays: 1, ServiceSubject: "CN=CCF Service"},
			Join: Join{
				Retry: Duration{time.Second}, FollowRedirect: true, FetchSnapshot: true,
				FetchLedger: true, FetchAttempts: 3, FetchInterval: Duration{time.Second},
				FetchMax: mustSize("10GB"),
			},
			Recover: Recover{CertDays: 1},
		},
		NodeCertificate: NodeCertificate{Subject: "CN=CCF Node", Curve: "Secp384R1", Days: 1},
		Attestation:     Attestation{PCCS: "https://api.trustedservices.intel.com"},
		Ledger: Ledger{
			Directory: "ledger", ChunkSize: mustSize("5MB"), Sync: "commit", State: "state",
			FreeWarning: mustSize("10GB"), FreeReserve: mustSize("256MB"),
			StateCache: mustSize("256MB"), ScrubInterval: Duration{24 * time.Hour}, ScrubPercent: 1,
		},
		Snapshots: Snapshots{
			Directory: "snapshots", MinTx: 2, Receipt: "json",
			Backup: SnapshotFetch{
				Attempts: 3, Interval: Duration{time.Second}, MaxSize: mustSize("200MB"),
			},
		},
		Models:         Models{MaxFile: mustSize("2GB"), Timeout: Duration{10 * time.Second}, Threads: 1},
		Cleanup:        Cleanup{Interval: Duration{30 * time.Second}},
		PendingTimeout: Duration{time.Hour},
		Logging:        Logging{Format: "Text"},
		Consensus: Consensus{
			MessageTimeout:  Duration{100 * time.Millisecond},
			ElectionTimeout: Duration{5 * time.Second}, MaxUncommitted: 10000,
		},
		LedgerSignatures: Signatures{
			TxCount: 5000, Delay: Duration{time.Second}, Mode: "Dual", Burst: 20,
		},
		JWT: JWT{RefreshInterval: Duration{30 * time.Minute}},
		Output: Output{
			NodeCert: "nodecert.pem", PID: "node.pid", Proposal: "join_proposal.json",
		},
		IdleTimeout:     &idle,
		HistoricalLimit: mustSize("512MB"),
	}
}

// DefaultMaxProposal is the size of the largest proposal at an interface that sets no
// max_body_size. It holds the largest application, with its sources escaped.
const DefaultMaxProposal = "64MB"

// MaxProposal returns the limit for the body of a proposal. An operator's max_body_size holds for
// all requests.
func (h HTTP) MaxProposal() Size {
	if h.MaxBody.Text != "" {
		return h.MaxBody
	}
	return mustSize(DefaultMaxProposal)
}

// DefaultHTTP returns the limits of an interface that has no http_configuration.
func DefaultHTTP() HTTP {
	return HTTP{
		MaxBody: mustSize("1MB"), MaxHeader: mustSize("16KB"), MaxHeaders: 256,
		MaxStreams: 100, Window: mustSize("64KB"), MaxFrame: mustSize("16KB"),
	}
}

// Session limits of an interface that sets none.
const (
	DefaultSoftCap = 1000
	DefaultHardCap = 1010
)

// OrDefault fills in what the file left out.
func (h HTTP) OrDefault() HTTP {
	d := DefaultHTTP()
	if h.MaxBody.Text != "" {
		d.MaxBody = h.MaxBody
	}
	if h.MaxHeader.Text != "" {
		d.MaxHeader = h.MaxHeader
	}
	if h.MaxHeaders != 0 {
		d.MaxHeaders = h.MaxHeaders
	}
	if h.MaxStreams != 0 {
		d.MaxStreams = h.MaxStreams
	}
	if h.Window.Text != "" {
		d.Window = h.Window
	}
	if h.MaxFrame.Text != "" {
		d.MaxFrame = h.MaxFrame
	}
	d.Unfinished, d.MaxTarget = h.Unfinished, h.MaxTarget
	return d
}
