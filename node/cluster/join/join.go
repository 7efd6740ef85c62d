// Package join asks a running service to let this node join, until its members trust it. It is the
// client side of POST /node/join (docs/spec/http.md, Joining). It also writes the proposal with
// which members trust the node.
//
// The only trusted root is the key of the service certificate that the operator provides. The node
// shows its own self-signed certificate. A 4xx response is permanent, as in CCF, because a retry
// would not change it. Only the node before at the same address may be forgotten meanwhile. After a
// transient failure it retries, with a delay.
//
// It starts no goroutines.
package join

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"concordat/governance/features"
	"concordat/ledger/base/dial"
	"concordat/ledger/base/retry"
	"concordat/ledger/base/silence"
	"concordat/ledger/keys"
)

// Limits of one answer and of the wait for it.
const (
	// MaxResponse bounds a response. A service that was rekeyed ten thousand times sends about a
	// megabyte of secrets.
	MaxResponse = 4 << 20
	// silenceTimeout ends a request that makes no progress.
	silenceTimeout = 10 * time.Second
)

// Statuses in a response.
const (
	statusTrusted = "Trusted"
	statusPending = "Pending"
)

// Config has the target, the node's identity and its request.
type Config struct {
	Target         string          // has the service certificate
	Roots          *x509.CertPool  // holds the service certificate
	Identity       tls.Certificate // self-signed, of the node's key
	Request        []byte          // body of /node/join
	RetryDelay     time.Duration   // delay between two attempts
	FollowRedirect bool
	// Auto: the node notices by itself that a service has ended, and needs no advice then.
	Auto bool
	Log  *slog.Logger
	// OnPending is called each time that a node answers that the service knows this node, but
	// members do not trust it yet. target is the node that answered.
	OnPending func(target string)
	// OnNodes, if set, then gets the addresses of the other nodes. It must not change them.
	OnNodes func(addresses []string)
}

// RefusedError is a response that would not change by asking again.
type RefusedError struct {
	Target string
	Status int
	Reason string
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("%s refuses this node (%d): %s", e.Target, e.Status, e.Reason)
}

// Response is the body of the response that lets the node join, and its sender.
type Response struct {
	Target string
	Body   []byte // has the service's key: never to be logged
}

// Run asks until the node is trusted, refused, or ctx ends.
func Run(ctx context.Context, c Config) (*Response, error) {
	a := newJoinClient(c)
	defer a.http.CloseIdleConnections()
	for {
		target := a.target
		response, err := a.sendRequest(ctx)
		if err != nil && ctx.Err() == nil && slices.Contains(a.fallbacks, target) {
			// the operator did not name that node
			a.logOnce("this node cannot help: asking another one", "err", err.Error())
			a.rotateTarget()
			err = nil
		}
		if response != nil || err != nil {
			return response, err
		}
		if err := retry.Sleep(ctx, c.RetryDelay); err != nil {
			return nil, err
		}
	}
}

// joinClient is the state of one call of Run, which owns it. Each attempt ends in one of these:
//
//	Trusted                   Run returns the response
//	Pending                   learn the other nodes, and retry at the next one
//	redirect                  retry at the primary, if that is allowed and usable
//	5xx, or no connection     retry at the next node
//	address conflict          retry, up to maxAddressConflicts times
//	other 4xx, TLS failure    Run returns an error
//	a node is too old         Run returns an error, and has not asked to join
//
// An error from one of the fallbacks never ends Run, because the operator did not name that node.
// Nor does a TLS failure after a redirect, or one at a target that may only have started again.
type joinClient struct {
	Config
	http   *http.Client
	target string
	// other nodes to ask, once the service knows this node: the target may die before members
	// trust it
	fallbacks        []string
	logged           map[string]string // the last event of each target, which is not logged again
	failures         int               // attempts in a row that found no service
	isKnown          bool              // the service has answered that this node is Pending
	addressConflicts int               // attempts at which another node had this one's address
}

func newJoinClient(c Config) *joinClient {
	return &joinClient{
		Config: c, target: c.Target, http: newHTTPClient(&c), logged: map[string]string{},
	}
}

func newHTTPClient(c *Config) *http.Client {
	transport := &http.Transport{DialContext: dial.Context, TLSClientConfig: &tls.Config{
		// in older versions of TLS the server chooses the kind of digest that is signed
		RootCAs: c.Roots, Certificates: []tls.Certificate{c.Identity},
		MinVersion: tls.VersionTLS13,
	}, ForceAttemptHTTP2: true} // if the interface speaks it, as the handshake tells
	return &http.Client{
		Transport: &silence.Transport{Base: transport, Timeout: silenceTimeout},
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse
		},
	}
}

// sendRequest makes one attempt. If it returns neither a response nor an error, try again.
func (c *joinClient) sendRequest(ctx context.Context) (*Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+c.target+"/node/join",
		bytes.NewReader(c.Request))
	if err != nil {
		return nil, fmt.Errorf("command.join.target_rpc_address: %w", err)
	}
	if !c.isKnown { // an older primary would let this node in
		err := CheckReleases(ctx, c.getIfServed)
		switch _, isTooOld := errors.AsType[features.TooOldError](err); {
		case errors.Is(err, errOldTarget):
			return nil, fmt.Errorf("joining at %s: %w", c.target, err)
		case isTooOld: // just after an election, a primary also takes a dead node for alive
			c.logOnce("this node does not join yet", "because", err.Error())
			c.failures = 0 // the service is alive
			return nil, nil
		case err != nil:
			return nil, c.handleTransportError(ctx, err)
		}
	}
	req.Header.Set("content-type", "application/json")
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, c.handleTransportError(ctx, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, MaxResponse+1))
	switch {
	case err != nil:
		return nil, c.handleTransportError(ctx, err)
	case len(body) > MaxResponse:
		return nil, &RefusedError{
			c.target, resp.StatusCode,
			fmt.Sprintf("its answer is over %d bytes, so it is no answer to a join request",
				MaxResponse),
		}
	}
	return c.handleResponse(ctx, resp, body)
}

// handleResponse decides what a response means.
func (c *joinClient) handleResponse(ctx context.Context, resp *http.Response,
	body []byte) (*Response, error) {
	switch status := resp.StatusCode; {
	case status == http.StatusOK:
		return c.handleOK(ctx, body)
	case status == http.StatusTemporaryRedirect || status == http.StatusPermanentRedirect:
		c.handleRedirect(resp.Header.Get("location"))
		return nil, nil
	case status/100 == 4:
		return nil, c.handleRefusal(status, errorMessage(body))
	case strings.HasPrefix(errorMessage(body), codeLowFirmware):
		c.logOnce("the service refuses this machine's firmware: asking again, until members admit it",
			"answer", strconv.Itoa(status)+" "+errorMessage(body))
		c.failures = 0 // the service is alive
		c.rotateTarget()
		return nil, nil
	default:
		c.logOnce("the service cannot accept this node yet",
			"answer", strconv.Itoa(status)+" "+errorMessage(body))
		c.countFailure()
		c.rotateTarget()
		return nil, nil
	}
}

// codeLowFirmware begins the reason of a 5xx for firmware that members do not accept.
const codeLowFirmware = "InvalidQuote:"

// maxAddressConflicts is how often a node asks although another one has its address. A node that
// died holds its address for a moment, also when the machine has started the next one.
const maxAddressConflicts = 30

// codeAddressConflict begins the reason of a refusal because of the address.
const codeAddressConflict = "NodeAlreadyExists:"

// handleRefusal returns the final error for a 4xx, or nil to ask again.
func (c *joinClient) handleRefusal(status int, reason string) error {
	if strings.HasPrefix(reason, codeAddressConflict) && c.addressConflicts < maxAddressConflicts {
		c.addressConflicts++
		c.logOnce("the service still counts on the node that had this address: asking again",
			"answer", reason)
		return nil
	}
	return &RefusedError{c.target, status, reason}
}

// handleOK parses a response with status 200.
func (c *joinClient) handleOK(ctx context.Context, body []byte) (*Response, error) {
	var head struct {
		Status    string `json:"node_status"`
		DialError string `json:"concordat_dial_error"`
	}
	if err := json.Unmarshal(body, &head); err != nil {
		return nil, &RefusedError{
			c.target, http.StatusOK, "its answer is not JSON, so this is not a node of a service",
		}
	}
	c.failures = 0
	switch head.Status {
	case statusTrusted:
		return &Response{c.target, body}, nil
	case statusPending:
		c.isKnown = true
		c.logPending(head.DialError)
		if c.OnPending != nil {
			c.OnPending(c.target)
		}
		if list, err := fetchRPCAddresses(ctx, &c.Config, c.target); err == nil {
			c.fallbacks = list
			if c.OnNodes != nil {
				c.OnNodes(list)
			}
		}
		c.rotateTarget() // this node may be cut off from the primary
		return nil, nil
	}
	return nil, &RefusedError{
		c.target, http.StatusOK,
		fmt.Sprintf("it says that this node is %.20q, which is neither Pending nor Trusted",
			head.Status),
	}
}

// logPending says why the node waits.
func (c *joinClient) logPending(dialError string) {
	if dialError == "" {
		c.logOnce(
			"the service knows this node; it waits for a free seat, if members set a rule for that, or else for their vote (transition_node_to_trusted); see GET /node/network/lag")
		return
	}
	c.logOnce("this node stays Pending until it and the primary reach each other: open the port of node_to_node_interface, or correct its address and start again",
		"err", errorMessage([]byte(dialError)))
}

// handleRedirect sends the next attempt to the address in the response.
func (c *joinClient) handleRedirect(location string) {
	u, err := url.Parse(location)
	switch {
	case !c.FollowRedirect:
		c.logOnce("the target is not the primary and command.join.follow_redirect is off: asking it again", "primary", location)
		c.rotateTarget()
	case err != nil || u.Scheme != "https" || u.Port() == "":
		c.logOnce("the target names a primary that cannot be reached: asking it again",
			"location", location)
		c.rotateTarget()
	default:
		c.logOnce("asking the primary", "primary", u.Host)
		c.target = u.Host
	}
}

// handleTransportError decides about failures below HTTP. Those of TLS at the configured target are
// permanent, and others transient: a redirect may name a dead primary, whose address is reused.
func (c *joinClient) handleTransportError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if text := permanentTLSFailure(err); text != "" && c.target == c.Target && !c.mayOutlastTarget() {
		return fmt.Errorf("joining at %s: %s", c.target, text)
	}
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err
	}
	c.logOnce("the service cannot be reached: trying again", "err", err.Error())
	c.countFailure()
	c.rotateTarget()
	return nil
}

// mayOutlastTarget reports whether the service may go on although another process has the target's
// address. Members may be voting on this node's key, so it asks on while another node answers.
func (c *joinClient) mayOutlastTarget() bool {
	return c.isKnown && (c.Auto || c.failures < len(c.fallbacks))
}

// warnAfterFailures is the number of failed attempts before a warning. The next warning comes after
// ten times as many.
const warnAfterFailures = 10

// countFailure counts attempts that found no service. It tells an operator whose nodes all went
// down at once what to do, because a service that is gone never answers.
func (c *joinClient) countFailure() {
	c.failures++
	for n := c.failures; n%warnAfterFailures == 0 && !c.Auto; {
		if n /= warnAfterFailures; n == 1 {
			c.Log.Warn("join: no node accepts this one, and it keeps asking; if more than half of the service's nodes stopped, even to start again, the service has ended: start the one with the best copy of the ledger, which `concordat recover plan` finds, with command.type Recover, and the others with Join",
				"target", c.target, "attempts", c.failures)
		}
	}
}

// rotateTarget sends the next attempt to another node, in turn. Any node that is not cut off can
// tell whether this one is trusted. The configured target is one of them, and the only one until
// the service knows this node.
func (c *joinClient) rotateTarget() {
	all := append([]string{c.Target}, c.fallbacks...)
	at := slices.Index(all, c.target)
	c.target = all[(at+1)%len(all)]
}

// fetchRPCAddresses returns the other nodes' addresses for the interface that the target is on.
func fetchRPCAddresses(ctx context.Context, c *Config, target string) (list []string, err error) {
	body, err := httpGet(ctx, c, target, "/node/network/nodes?status=Trusted")
	if err != nil {
		return nil, err
	}
	var response struct {
		Nodes []struct {
			Interfaces map[string]struct {
				Address string `json:"published_address"`
			} `json:"rpc_interfaces"`
		}
	}
	if err := json.Unmarshal(body, &response); err != nil {
		return nil, err
	}
	for _, n := range response.Nodes {
		for name, i := range n.Interfaces {
			if i.Address != target {
				continue
			}
			for _, other := range response.Nodes {
				if at := other.Interfaces[name].Address; at != "" && at != c.Target {
					list = append(list, at)
				}
			}
			return list, nil
		}
	}
	return nil, nil
}

// alertInternal is the TLS alert of a node that has no certificate to show yet.
const alertInternal tls.AlertError = 80

// permanentTLSFailure returns why a TLS failure is permanent. It returns "" if it is transient, or
// is not about TLS.
func permanentTLSFailure(err error) string {
	var unverified *tls.CertificateVerificationError
	var invalid x509.CertificateInvalidError
	var record tls.RecordHeaderError
	var alert tls.AlertError
	switch {
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return fmt.Sprintf("a certificate of the service is not valid now: %v: have its members renew it (set_service_certificate_validity, set_node_certificate_validity), fetch the new service certificate, and check this machine's clock", invalid)
	case errors.As(err, &unverified):
		return fmt.Sprintf("the target does not belong to the service whose certificate this node was given: %v: check command.service_certificate_file and the target", unverified.Err)
	case errors.As(err, &record) || errors.Is(err, http.ErrSchemeMismatch):
		return "the target does not speak TLS: name an RPC interface of a node"
	case errors.As(err, &alert) && alert != alertInternal:
		return fmt.Sprintf("the target refuses the connection: %v", alert)
	}
	return ""
}

// maxLogged bounds the targets whose last event is remembered.
const maxLogged = 256

// logOnce logs an event, unless it is the last one of that target. Errors do not count as a change:
// they differ by ports, and by the moment at which a connection broke.
func (c *joinClient) logOnce(text string, args ...any) {
	event := text
	if len(args) > 0 && args[0] != "err" {
		event += fmt.Sprint(args...)
	}
	if c.logged[c.target] == event {
		return
	}
	if len(c.logged) == maxLogged {
		clear(c.logged)
	}
	c.logged[c.target] = event
	c.Log.Info("join: "+text, append([]any{"target", c.target}, args...)...)
}

// maxReason bounds the text that is quoted from a response.
const maxReason = 500

// errorMessage returns the service's own message, or the start of the body.
func errorMessage(body []byte) string {
	var odata struct {
		Error struct{ Code, Message string }
	}
	text := string(body)
	if json.Unmarshal(body, &odata) == nil && odata.Error.Code != "" {
		text = odata.Error.Code + ": " + odata.Error.Message
	}
	if len(text) > maxReason {
		text = text[:maxReason]
	}
	return strings.ToValidUTF8(text, "?")
}

// maxGroup bounds the response with the list of nodes.
const maxGroup = 1 << 20

// FetchVoters asks a node for the node-to-node addresses of the voting nodes, by node id.
func FetchVoters(ctx context.Context, c Config, target string) (map[string]string, error) {
	body, err := httpGet(ctx, &c, target, "/node/config")
	if err != nil {
		return nil, err
	}
	var nodes map[string]struct{ Address string }
	if err := json.Unmarshal(body, &nodes); err != nil {
		return nil, fmt.Errorf("GET https://%s/node/config: %w", target, err)
	}
	out := map[string]string{}
	for id, n := range nodes {
		out[id] = n.Address
	}
	return out, nil
}

// FetchPreviousIdentity asks a node of a recovered service for the certificate of the service
// before it. The node answers inside TLS, under the service's own certificate.
func FetchPreviousIdentity(ctx context.Context, c Config,
	target string) (*x509.Certificate, error) {
	const path = "/node/service/previous_identity"
	body, err := httpGet(ctx, &c, target, path)
	if err != nil {
		return nil, err
	}
	var response struct {
		Identity string `json:"previous_service_identity"`
	}
	var cert *x509.Certificate
	if err = json.Unmarshal(body, &response); err == nil {
		cert, err = keys.ParseCertPEM([]byte(response.Identity))
	}
	if err != nil {
		return nil, fmt.Errorf("GET https://%s%s: %w", target, path, err)
	}
	return cert, nil
}

// httpGet fetches a public resource from a node.
func httpGet(ctx context.Context, c *Config, target, path string) ([]byte, error) {
	client := newHTTPClient(c)
	defer client.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+target+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxGroup))
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET https://%s%s: %d %s", target, path,
			resp.StatusCode, errorMessage(body))
	}
	return body, nil
}

// Format keeps the secrets of a response out of every message.
func (a *Response) Format(f fmt.State, _ rune) { fmt.Fprintf(f, "an answer of %s", a.Target) }
