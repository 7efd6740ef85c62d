// page.go answers the developer's page, which shows in a browser what the terminal shows, and sends
// requests. Only `concordat dev` starts it.

package dev

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"concordat/ledger"
	"concordat/ledger/base/foreign"
	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/serve/http/server"
	"concordat/node/tools/shared/webui"
)

//go:embed web
var web embed.FS

// Page answers the page's calls. Its fields are read only.
type Page struct {
	Live *Live
	// Credentials is the folder with the certificates and keys of members and users.
	Credentials string
	// URL returns the address of a node that lives.
	URL func() (string, error)
	// Rerun runs the request of a transaction again, and Table reads one.
	Rerun func(ctx context.Context, id string) (*Rerun, error)
	Table func(ctx context.Context, name string) (*Table, error)
	// SetUserData lets the members vote for the data of a user.
	SetUserData func(ctx context.Context, id string, data json.RawMessage) error
}

// Serve serves the page until the context ends, and returns its address. That works once. If it is
// used again, the terminal shows a new one. There is no key to press for that, because a service
// may run in the background of a shell.
func (p *Page) Serve(ctx context.Context) (address string, err error) {
	files, err := fs.Sub(web, "web")
	if err != nil {
		return "", err
	}
	var s *webui.Server
	o := webui.Options{Files: files, Calls: p.callTable(), Notice: func(text string) {
		p.Live.printer.Remark("%s:\n  %s", text, s.Address())
	}}
	if s, err = webui.Listen(o); err != nil {
		return "", err
	}
	go func() { // ends with the context
		if err := s.Serve(ctx); err != nil {
			p.Live.Remark("the page is no longer served: %v", err)
		}
	}()
	return s.Address(), nil
}

func (p *Page) callTable() map[string]webui.Call {
	return map[string]webui.Call{
		"service":   callWithArgs(p.serviceOverview),
		"endpoints": callWithArgs(p.listEndpoints),
		"send":      callWithArgs(p.handleSend),
		"news":      callWithArgs(p.pollFeed),
		"again":     callWithArgs(p.rerunTransaction),
		"receipt":   callWithArgs(p.fetchReceipt),
		"table":     callWithArgs(p.readTable),
		"user_data": callWithArgs(p.setUserData),
	}
}

// callWithArgs makes a call that decodes the arguments of a method.
func callWithArgs[A, R any](f func(context.Context, A) (R, error)) webui.Call {
	return func(ctx context.Context, text json.RawMessage) (any, error) {
		var args A
		if len(text) > 0 {
			if err := json.Unmarshal(text, &args); err != nil {
				return nil, fmt.Errorf("the arguments cannot be read: %w", err)
			}
		}
		return f(ctx, args)
	}
}

// sandboxCaller is a member or user of the sandbox.
type sandboxCaller struct {
	Name string `json:"name"`
	ID   string `json:"id"`
}

type serviceOverview struct {
	URL         string          `json:"url"`
	Fingerprint string          `json:"service_fingerprint"`
	Credentials string          `json:"credentials"`
	Workspace   string          `json:"workspace"`
	Callers     []sandboxCaller `json:"callers"`
}

// Names of the files of the sandbox's consortium.
const (
	certSuffix      = "_cert.pem"
	keySuffix       = "_privk.pem"
	serviceCertFile = "service" + certSuffix
)

func (p *Page) serviceOverview(context.Context, struct{}) (*serviceOverview, error) {
	url, err := p.URL()
	if err != nil {
		return nil, err
	}
	service, err := p.readCert(serviceCertFile)
	if err != nil {
		return nil, err
	}
	callers, err := p.listCallers()
	return &serviceOverview{
		URL: url, Fingerprint: keys.CertKeyID(service), Credentials: p.Credentials,
		Workspace: filepath.Dir(p.Credentials), Callers: callers,
	}, err
}

// listCallers returns all who have a certificate and a key beside the service's, users first.
func (p *Page) listCallers() ([]sandboxCaller, error) {
	files, err := foreign.ReadDir(p.Credentials)
	users, others := []sandboxCaller{}, []sandboxCaller{}
	for _, f := range files {
		name, isKey := strings.CutSuffix(f.Name(), keySuffix)
		if !isKey {
			continue
		}
		switch cert, err := p.readCert(name + certSuffix); {
		case err != nil: // such as a member's encryption key
		case strings.HasPrefix(name, "user"):
			users = append(users, sandboxCaller{name, keys.CertID(cert.Raw)})
		default:
			others = append(others, sandboxCaller{name, keys.CertID(cert.Raw)})
		}
	}
	return append(users, others...), err
}

func (p *Page) readCert(name string) (*x509.Certificate, error) {
	text, err := p.readCredential(name)
	if err != nil {
		return nil, err
	}
	return keys.ParseCertPEM(text)
}

// endpointInfo is an endpoint that the page can call.
type endpointInfo struct {
	Method  string            `json:"method"`
	Path    string            `json:"path"`
	Mode    string            `json:"mode,omitempty"`
	Callers []json.RawMessage `json:"authn_policies,omitempty"`
	// Operation is that of the OpenAPI document, null for an endpoint that it hides.
	Operation json.RawMessage `json:"operation"`
	// Own is false for those that every service has.
	Own bool `json:"own"`
}

// listEndpoints lists those of the deployed application, and then those that only the node's
// document has: every service's, and compiled-in ones.
func (p *Page) listEndpoints(ctx context.Context, _ struct{}) ([]*endpointInfo, error) {
	a, err := p.sendRequest(ctx,
		&pageRequest{Method: http.MethodGet, Path: "/app/api", Caller: "member0"})
	if err != nil {
		return nil, err
	}
	var document struct {
		Paths map[string]map[string]json.RawMessage
	}
	if err := errors.Join(a.Err(), json.Unmarshal(a.Body, &document)); err != nil {
		return nil, err
	}
	list := p.Live.deployedEndpoints()
	for _, r := range list {
		method := strings.ToLower(r.Method)
		r.Operation = document.Paths[r.Path][method]
		delete(document.Paths[r.Path], method)
	}
	for path, methods := range document.Paths {
		delete(methods, "parameters") // those of the path, beside its methods
		for method, operation := range methods {
			list = append(list, &endpointInfo{
				Method: strings.ToUpper(method), Path: path, Operation: operation,
				Own: !builtinPaths[path],
			})
		}
	}
	slices.SortFunc(list, func(a, b *endpointInfo) int {
		// PUT and POST come before GET and DELETE
		return cmp.Or(strings.Compare(a.Path, b.Path), strings.Compare(b.Method, a.Method))
	})
	return list, nil
}

// builtinPaths are the endpoints that every application has.
var builtinPaths = map[string]bool{
	"/app/api": true, "/app/commit": true, "/app/receipt": true, "/app/tx": true,
	"/app/receipt/cose": true,
}

// deployedEndpoints lists the endpoints in app.json of the deployed application.
func (l *Live) deployedEndpoints() []*endpointInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := []*endpointInfo{}
	if l.deployed == nil {
		return list
	}
	var app struct {
		Endpoints map[string]map[string]struct {
			Mode    string            `json:"mode"`
			Callers []json.RawMessage `json:"authn_policies"`
		} `json:"endpoints"`
	}
	_ = json.Unmarshal(l.deployed.Metadata, &app) // package bundle checked it
	for _, path := range slices.Sorted(maps.Keys(app.Endpoints)) {
		for method, e := range app.Endpoints[path] {
			list = append(list, &endpointInfo{
				Method: strings.ToUpper(method), Path: "/app" + path, Mode: e.Mode,
				Callers: e.Callers,
				Own:     true,
			})
		}
	}
	return list
}

// pageRequest is a request that the page sends.
type pageRequest struct {
	Method  string            `json:"method"`
	Path    string            `json:"path"` // with the query
	Caller  string            `json:"caller"`
	Headers map[string]string `json:"headers"`
	Body    string            `json:"body"`
	// MayWrite asks to find out whether the request wrote.
	MayWrite bool `json:"may_write"`
	// Sign sends the body as the payload of a COSE_Sign1 by the caller.
	Sign bool `json:"sign"`
}

// pageResponse is the service's response to a pageRequest.
type pageResponse struct {
	Status     int               `json:"status"`
	StatusText string            `json:"status_text"`
	Wrote      string            `json:"wrote,omitempty"` // the id of its transaction
	Headers    map[string]string `json:"headers"`
	Body       string            `json:"body"`
	More       int               `json:"more,omitempty"` // bytes that are not shown
}

// maxShownBody is how much of a body the page shows.
const maxShownBody = 256 << 10

func (p *Page) handleSend(ctx context.Context, m *pageRequest) (*pageResponse, error) {
	if m == nil {
		return nil, errors.New("there is no request to send")
	}
	// A response names the state that it read, if it wrote nothing. So only a newer one is a write.
	var before ledger.TxID
	var firstItem int
	if m.MayWrite {
		a, err := p.sendRequest(ctx, &pageRequest{Method: http.MethodGet, Path: "/node/network"})
		if err != nil {
			return nil, err
		}
		before, firstItem = a.TxID(), p.Live.feed.nextNumber()
	}
	a, err := p.sendRequest(ctx, m)
	if err != nil {
		return nil, err
	}
	r := &pageResponse{
		Status: a.Status, StatusText: http.StatusText(a.Status), Headers: map[string]string{},
	}
	if m.MayWrite && a.Err() == nil && a.TxID().Seqno > before.Seqno &&
		a.Header.Get(client.WroteHeader) != string(server.WroteNothing) &&
		!p.Live.reportsNoWrite(ctx, firstItem, m, a.TxID()) {
		r.Wrote = a.TxID().String()
	}
	a.Header.Del(server.HeaderPadding)
	for name, values := range a.Header {
		r.Headers[strings.ToLower(name)] = strings.Join(values, ", ")
	}
	part := a.Body[:min(len(a.Body), maxShownBody)]
	r.Body, r.More = textOrHex(part), len(a.Body)-len(part)
	return r, nil
}

// sendRequest sends a request to the service as one of its members or users, or without a
// certificate.
func (p *Page) sendRequest(ctx context.Context, m *pageRequest) (*client.Answer, error) {
	if !strings.HasPrefix(m.Path, "/") {
		return nil, fmt.Errorf("the path %q does not begin with /", m.Path)
	}
	c, err := p.connect(m.Caller)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	header := http.Header{}
	if m.MayWrite { // the node then says whether the handler wrote, or only its run was recorded
		header.Set(client.AttemptHeader, rand.Text())
	}
	for name, value := range m.Headers {
		header.Set(name, value)
	}
	body := []byte(m.Body)
	if m.Sign {
		if body, err = p.signRequest(m, body); err != nil {
			return nil, err
		}
		header.Set("Content-Type", "application/cose")
	}
	return c.Do(ctx, m.Method, m.Path, header, body)
}

// connect returns a client with the certificate of a caller, or with none for "".
func (p *Page) connect(caller string) (*client.Client, error) {
	url, err := p.URL()
	if err != nil {
		return nil, err
	}
	o := client.Options{URL: url}
	if o.ServiceCert, err = p.readCredential(serviceCertFile); err != nil {
		return nil, err
	}
	if caller != "" {
		cert, err := p.readCredential(caller + certSuffix)
		key, err2 := p.readCredential(caller + keySuffix)
		if err := errors.Join(err, err2); err != nil {
			return nil, err
		}
		if o.Identity, err = client.Identity(cert, key); err != nil {
			return nil, err
		}
	}
	return client.New(o)
}

// readCredential reads a file of the sandbox's consortium, and no other.
func (p *Page) readCredential(name string) ([]byte, error) {
	root, err := os.OpenRoot(p.Credentials)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	f, err := root.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return textfile.ReadAllBounded(f, name, textfile.MaxTextSize)
}

// pollFeed returns what happened from a number on. It waits a while for something.
func (p *Page) pollFeed(ctx context.Context, args struct{ From int }) ([]renderedItem, error) {
	found, first := p.Live.feed.waitFrom(ctx, args.From)
	list := []renderedItem{}
	for i := range found {
		list = append(list, found[i].render(first+i, p.Live.dir))
	}
	return list, nil
}

// rerunReport is the report about a transaction that ran again.
type rerunReport struct {
	*Rerun
	Failure string `json:"failure,omitempty"` // at the lines of the sources
	Line    string `json:"line,omitempty"`
}

func (p *Page) rerunTransaction(ctx context.Context, id string) (*rerunReport, error) {
	r, err := p.Rerun(ctx, id)
	if err != nil {
		return nil, err
	}
	out := &rerunReport{Rerun: r}
	if r.Run != nil && r.Run.Exception != nil {
		out.Failure = formatFailure(r.Run.Exception, p.Live.printer.maps.Load())
		out.Line = sourceLine(p.Live.dir, out.Failure)
	}
	return out, nil
}

func (p *Page) readTable(ctx context.Context, name string) (*Table, error) {
	return p.Table(ctx, name)
}
