package server

import (
	"path"
	"strings"
	"sync/atomic"
	"time"

	"concordat/node/host/outputs"
)

// Authority says which certificate an interface presents.
type Authority uint8

// The authorities of CCF's configuration. ACME still parses but never gets a certificate.
const (
	// endorsed by the service; not served before that certificate is committed
	AuthorityService   Authority = iota
	AuthorityNode                // self-signed, available from start
	AuthorityUnsecured           // plaintext HTTP
	AuthorityACME                // accepted in configuration, never served
)

// Limit is a bound in bytes, and the operator's spelling of it, which error texts quote.
type Limit struct {
	Bytes int
	Text  string
}

// Limits bound one interface. Zero fields take the defaults.
type Limits struct {
	Body       Limit // one request body
	Header     Limit // each header name and each header value
	Target     Limit // path and query; a bound of 1 MiB holds whatever it says
	Headers    int   // distinct header names
	SoftCap    int   // above it, sessions are answered 503
	HardCap    int   // above it, connections are closed at once
	PerAddress int   // sessions of one address, answered 503 above it; SoftCap unless set
	Unfinished int   // bytes of unanswered requests, beside a few KB that each connection has
	// Reserve comes on top of Unfinished, for clients that have little of it.
	Reserve    int
	Streams    uint32
	WindowSize uint32
	FrameSize  uint32
	// BodyByPath replaces Body for a POST to one of these paths, if it is larger. The keys are
	// patterns of path.Match.
	BodyByPath map[string]Limit
}

// bodyLimit returns the limit for the body of a request.
func (l *Limits) bodyLimit(req *Request) Limit {
	if req.Method != "POST" {
		return l.Body
	}
	target, _, _ := strings.Cut(req.Target, "?")
	for pattern, larger := range l.BodyByPath {
		if matches, _ := path.Match(pattern, target); matches && larger.Bytes > l.Body.Bytes {
			return larger
		}
	}
	return l.Body
}

// Interface is one listening address. It must not change after Serve.
type Interface struct {
	Name      string
	Authority Authority
	HTTP2     bool
	Limits    Limits
	Idle      time.Duration // 0: never close an idle connection
	// Hybrid uses X25519MLKEM768 with a client that offers it. For other clients nothing changes.
	Hybrid bool
	// CORS is nil when pages of other origins may read nothing.
	CORS *CORS

	counters        errorCounters
	slots           *slotPool // since Serve
	evictionTimeout time.Duration
	fullWarnings    outputs.LineLimiter
}

// initSlotPool prepares the interface for sessions. An interface may listen at several addresses.
func (i *Interface) initSlotPool() {
	if i.slots == nil {
		if i.evictionTimeout == 0 {
			i.evictionTimeout = defaultEvictionTimeout
		}
		i.Limits = i.Limits.withDefaults()
		l := &i.Limits
		i.slots = newSlotPool(poolLimits{
			Soft: l.SoftCap, Hard: l.HardCap, PerAddress: l.PerAddress, Memory: l.Unfinished,
			Reserve: l.Reserve, EvictionTimeout: i.evictionTimeout,
		})
	}
}

// Defaults of CCF 7's interface configuration.
const (
	DefaultMaxBody    = 1 << 20
	DefaultMaxHeader  = 16 << 10
	DefaultMaxHeaders = 256
	DefaultSoftCap    = 1000
	DefaultHardCap    = 1010
	// a body of the default limit for each session of the default cap
	DefaultUnfinished = 1 << 30
	// bodies of the largest size that always fit in memory, unless an operator sets less
	minBodiesInMemory = 16
	DefaultMaxStreams = 100
	DefaultWindowSize = 64 << 10
	DefaultFrameSize  = 16 << 10
	DefaultIdle       = 60 * time.Second
	protoHTTP1        = "HTTP/1.1"
	protoHTTP2        = "HTTP/2"
	// a client that cannot finish its handshake in this time blocks a session slot
	handshakeTimeout = 20 * time.Second
	// A client has writeTimeout for each writePieceBytes of a response. So a large response crosses
	// a thin link, and a client that reads nothing, or only a trickle, loses its connection.
	writeTimeout    = 60 * time.Second
	writePieceBytes = 2 * batchBytes
	// for an HTTP/2 stream without progress: enough for a handler and the wait for commit
	streamIdleTimeout = 4 * time.Minute
	// without Limits.Target, a request target would grow without end
	maxTarget          = 1 << 20
	maxLongHeaders     = 8
	typicalHeaderBytes = 1 << 10
	minHeadBytes       = 64 << 10
	maxBlanks          = 4 << 10 // blanks in the current line and before it, beside its parts
	// a request line of at least this length is parsed again only when it may be complete
	longLineBytes = 64 << 10
	// CCF's limit does not count repeated names; this bounds their number
	maxHeaderLines        = 1 << 14
	readBufferSize        = 4 << 10 // of a connection with little traffic
	writeBufferSize       = 1 << 10
	maxRetainedBufferSize = 16 << 10 // for responses; a larger buffer is freed when they are sent
)

// checkTarget refuses a request target of this length if it is over the operator's limit.
func (l *Limits) checkTarget(length int) *requestFault {
	if l.Target.Text == "" || length <= l.Target.Bytes {
		return nil
	}
	return &requestFault{
		kind:    faultTarget,
		message: "HTTP request target is too long (max size allowed: " + l.Target.Text + ")",
	}
}

func (l Limits) withDefaults() Limits {
	or := func(v *int, d int) {
		if *v <= 0 {
			*v = d
		}
	}
	or32 := func(v *uint32, d uint32) {
		if *v == 0 {
			*v = d
		}
	}
	if l.Body.Text == "" {
		l.Body = Limit{DefaultMaxBody, "1MB"}
	}
	if l.Header.Text == "" {
		l.Header = Limit{DefaultMaxHeader, "16KB"}
	}
	or(&l.Headers, DefaultMaxHeaders)
	or(&l.SoftCap, DefaultSoftCap)
	or(&l.HardCap, DefaultHardCap)
	or(&l.PerAddress, l.SoftCap)
	or(&l.Unfinished, max(DefaultUnfinished, minBodiesInMemory*l.Body.Bytes))
	or32(&l.Streams, DefaultMaxStreams)
	or32(&l.WindowSize, DefaultWindowSize)
	or32(&l.FrameSize, DefaultFrameSize)
	return l
}

const (
	minRead          = 4 << 10  // least free space for a read; with less, the buffer grows
	largeRead        = 16 << 10 // a whole TLS record
	initialBodyAlloc = 64 << 10 // first allocation for a body that is not in the buffer yet
	// responses of one connection that may wait for commit at the same time
	maxDeferred = 256
	// bytes of such responses; above it, the next request waits for them
	maxDeferredBytes = 128 << 10
	// responses to pipelined requests are sent when they reach this size, or earlier
	flushThreshold = 64 << 10
)

// errorCounters of one interface; every field is written by connection goroutines.
type errorCounters struct {
	parsing, headerTooLarge, bodyTooLarge, refused atomic.Int64
}

// InterfaceMetrics are the metrics of one interface in GET /node/metrics, with CCF's names.
type InterfaceMetrics struct {
	Active int64  `json:"active"`
	Errors Errors `json:"errors"`
	Hard   int64  `json:"hard_cap"`
	Peak   int64  `json:"peak"`
	Soft   int64  `json:"soft_cap"`
	// Refused counts sessions above one of the limits. CCF does not show it.
	Refused int64 `json:"-"`
}

// Errors counts connections closed because of their input.
type Errors struct {
	Parsing        int64 `json:"parsing"`
	HeaderTooLarge int64 `json:"request_header_too_large"`
	BodyTooLarge   int64 `json:"request_payload_too_large"`
}

// Metrics are those of the whole server: CCF's SessionMetrics.
type Metrics struct {
	Active     int64                       `json:"active"`
	Interfaces map[string]InterfaceMetrics `json:"interfaces"`
	Peak       int64                       `json:"peak"`
}

func (i *Interface) snapshotMetrics() InterfaceMetrics {
	c := &i.counters
	active, peak := i.slots.sessionCounts()
	return InterfaceMetrics{
		Active: int64(active),
		Errors: Errors{
			Parsing: c.parsing.Load(), HeaderTooLarge: c.headerTooLarge.Load(),
			BodyTooLarge: c.bodyTooLarge.Load(),
		},
		Hard: int64(i.Limits.HardCap),
		Peak: int64(peak),
		Soft: int64(i.Limits.SoftCap), Refused: c.refused.Load(),
	}
}
