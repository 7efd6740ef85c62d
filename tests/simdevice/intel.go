package simdevice

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/node/attest"
	"concordat/node/attest/dcap"
	"concordat/node/attest/device"
	"concordat/tests/processor"
)

// Host runs simulated TDX machines. As on real ones, a service of the host signs their quotes, here
// also for machines in other processes. It also answers like Intel's service, with a made-up
// Intel's statements about the host.
type Host struct {
	*httptest.Server

	mu   sync.Mutex // guards mint while the server runs
	mint *processor.FakeIntel
}

// Versions of the host's TDX module. Intel knows a flaw in the old one, so machines under it are
// OutOfDate.
const (
	OldModule = 4
	NewModule = 5
)

// NewHost starts a host, which ends with the test.
func NewHost(t testing.TB) *Host {
	h := &Host{mint: processor.NewIntel(t, dcap.TDX, time.Now())}
	set, root := h.mint.Collateral(), h.mint.TrustedRoot()
	mux := http.NewServeMux()
	mux.HandleFunc("POST /quote/{module}", h.handleQuote)
	mux.HandleFunc("GET /root", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(root[:])
	})
	mux.HandleFunc("GET /", func(w http.ResponseWriter, r *http.Request) {
		ServeCollateral(w, r, set)
	})
	h.Server = httptest.NewServer(mux)
	t.Cleanup(h.Close)
	return h
}

func (h *Host) handleQuote(w http.ResponseWriter, r *http.Request) {
	data := make([]byte, 64)
	var module byte
	_, err := io.ReadFull(r.Body, data)
	if err == nil {
		_, err = fmt.Sscan(r.PathValue("module"), &module)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	var q []byte
	if err == nil {
		copy(h.mint.Body[processor.TDReportData:], data)
		h.mint.Body[processor.TDSVN] = module
		q, err = h.mint.Quote()
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	_, _ = w.Write(q)
}

// StartTDX starts a machine on the host at this address, under this version of its module.
func StartTDX(host string, module int) (*Machine, error) {
	resp, err := http.Get(host + "/root")
	root, err := readBody(resp, err)
	if err != nil || len(root) != len(dcap.Root{}) {
		return nil, errors.Join(errors.New("the host does not say which root signs for it"), err)
	}
	v, err := dcap.New(dcap.Options{
		Now: time.Now, Root: dcap.Root(root), Policy: dcap.Policy{
			Statuses: dcap.AcceptableStatuses(),
		},
	})
	return &Machine{
		Provider: string(device.TDX), verifiers: attest.Registry{attest.FormatTDX: v},
		Quote: func(data [64]byte) ([]byte, error) {
			resp, err := http.Post(fmt.Sprintf("%s/quote/%d", host, module),
				"application/octet-stream", bytes.NewReader(data[:]))
			return readBody(resp, err)
		},
	}, err
}

func readBody(resp *http.Response, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = errors.Join(err, fmt.Errorf("the host: %s", resp.Status))
	}
	return b, err
}

// ServeCollateral answers like Intel's service, with the collateral of one platform.
func ServeCollateral(w http.ResponseWriter, r *http.Request, s *dcap.Collateral) {
	respond := func(header string, chain, body []byte) {
		if header != "" {
			w.Header().Set(header, url.PathEscape(string(chain)))
		}
		_, _ = w.Write(body)
	}
	switch path := r.URL.Path; {
	case path == "/tdx/certification/v4/tcb" && r.URL.Query().Get("fmspc") != "":
		respond("TCB-Info-Issuer-Chain", s.TCBInfoChain, s.TCBInfo)
	case path == "/tdx/certification/v4/qe/identity":
		respond("SGX-Enclave-Identity-Issuer-Chain", s.QEIdentityChain, s.QEIdentity)
	case path == "/sgx/certification/v4/pckcrl" && r.URL.Query().Get("ca") != "":
		respond("SGX-PCK-CRL-Issuer-Chain", s.PCKCRLChain, pemToDER(s.PCKCRL))
	case strings.HasSuffix(path, "/rootcacrl"):
		respond("", nil, s.RootCRL)
	default:
		http.NotFound(w, r)
	}
}

func pemToDER(b []byte) []byte {
	if block, _ := pem.Decode(b); block != nil {
		return block.Bytes
	}
	return b
}
