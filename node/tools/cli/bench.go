// bench.go has the command that sends load to a running service.

package cli

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/base/dial"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/textfile"
	"concordat/node/client"
	"concordat/node/client/connection"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/develop/load"
)

type benchApp struct{ *cmdutil.App }

type benchFlags struct {
	service     cmdutil.ServiceFlags
	cert, key   string // of the user
	signer      string // instead of key
	method      string
	data        string
	contentType string
	wait        string
	connections int
	pipeline    int
	rate        float64
	duration    time.Duration
	keys        int
}

func benchCommand(base *cmdutil.App) *cobra.Command {
	var f benchFlags
	c := &cobra.Command{
		Use:   "bench PATH",
		Short: "Measure a running service's throughput and latency",
		Long: "Sends one kind of request again and again, and prints how many were answered in a second and how long answers took.\n" +
			"{n} in the path and in --data becomes a number that changes.\n\n" +
			"With --rate, requests are sent at that rate, however long the answers take. The time of a delayed request counts from\n" +
			"the moment at which it was due. Without --rate, every connection sends its next request when it has the answer, which\n" +
			"shows the most that the service can do.\n\n" +
			"Writes are real: they stay on the ledger for good. Use a service made for it, like that of `concordat dev`.",
		Example: "  concordat bench /app/log/private --cert user0_cert.pem --key user0_privk.pem --data '{\"id\":{n},\"msg\":\"hello\"}'\n" +
			"  concordat bench /app/commit --rate 500 --duration 30s --output json",
		Args: cmdutil.ExactArgs(1, "the path to ask for"),
		RunE: func(c *cobra.Command, args []string) error {
			return benchApp{base}.run(c.Context(), f, args[0])
		},
	}
	f.service.AddFlags(c, base.Env)
	c.Flags().StringVar(&f.cert, "cert", "", "certificate of the user who sends the requests")
	c.Flags().StringVar(&f.key, "key", "", "private key of that certificate")
	c.Flags().StringVar(&f.signer, "signer", "",
		"instead of --key: program that signs with a key in a vault, once for each connection")
	c.Flags().StringVar(&f.method, "method", "",
		"method of the requests; the default is POST with --data, and GET without")
	c.Flags().StringVar(&f.data, "data", "", "body of the requests, or @FILE")
	c.Flags().StringVar(&f.contentType, "content-type", "application/json", "content type of --data")
	c.Flags().StringVar(&f.wait, "wait-for", "",
		"what answers wait for: committed, or committed+receipt")
	c.Flags().IntVar(&f.connections, "connections", 16, "how many connections to open")
	c.Flags().IntVar(&f.pipeline, "pipeline", 1,
		"requests in flight on each connection; not with --rate")
	c.Flags().Float64Var(&f.rate, "rate", 0, "requests a second; 0 is as many as are answered")
	c.Flags().DurationVar(&f.duration, "duration", 10*time.Second,
		"how long to measure, after a fifth of it to warm up")
	c.Flags().IntVar(&f.keys, "keys", 10_000, "how many numbers {n} stands for")
	return c
}

// Limits for connections, and for requests in flight on one of them: enough for any node, and few
// enough for any client.
const (
	maxConnections = 10_000
	maxPipelined   = 10_000
)

func (f *benchFlags) validate() error {
	switch {
	case f.connections < 1 || f.connections > maxConnections:
		return cmdutil.Usagef("--connections %d: want 1 to %d", f.connections, maxConnections)
	case f.pipeline < 1 || f.pipeline > maxPipelined:
		return cmdutil.Usagef("--pipeline %d: want 1 to %d", f.pipeline, maxPipelined)
	case f.pipeline > 1 && f.rate != 0:
		return cmdutil.Usagef("--rate and --pipeline exclude each other")
	case f.rate < 0:
		return cmdutil.Usagef("--rate %g: want more than 0", f.rate)
	case f.duration <= 0:
		return cmdutil.Usagef("--duration %s: want more than 0", f.duration)
	case f.keys < 1:
		return cmdutil.Usagef("--keys %d: want more than 0", f.keys)
	case f.signer != "" && (f.cert == "" || f.key != ""):
		return cmdutil.Usagef("--signer needs --cert, and no --key")
	case f.signer == "" && (f.cert == "") != (f.key == ""):
		return cmdutil.Usagef("--cert and --key are needed together")
	case f.wait != "" && f.wait != "committed" && f.wait != "committed+receipt":
		return cmdutil.Usagef("--wait-for %q: want committed or committed+receipt", f.wait)
	}
	return nil
}

// benchReport is the printed result. Times are in microseconds.
type benchReport struct {
	Path        string  `json:"path"`
	Connections int     `json:"connections"`
	Pipeline    int     `json:"pipeline"`
	Asked       float64 `json:"asked_per_second,omitempty"`
	PerSecond   float64 `json:"per_second"`
	Answers     int     `json:"answers"`
	Refused     int     `json:"refused"`
	P50         float64 `json:"p50_us"`
	P99         float64 `json:"p99_us"`
	P999        float64 `json:"p99_9_us"`
	Longest     float64 `json:"longest_us"`
}

func (a benchApp) run(ctx context.Context, f benchFlags, path string) error {
	if err := f.validate(); err != nil {
		return err
	}
	request, err := f.requestBuilder(path)
	if err != nil {
		return err
	}
	callers, err := f.openConnections(ctx, request)
	defer func() {
		for _, c := range callers {
			c.Close()
		}
	}()
	if err != nil {
		return err
	}
	fmt.Fprintf(a.Err, "%s open; measuring takes %s\n",
		escape.Plural(len(callers), "connection is", "connections are"), f.duration+f.duration/5)
	if _, err := load.ClosedLoop(callers, 1, f.duration/5); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	offer := func() (load.Sample, error) { return load.ClosedLoop(callers, f.pipeline, f.duration) }
	if f.rate > 0 {
		offer = func() (load.Sample, error) { return load.OpenLoop(callers, f.rate, f.duration) }
	}
	s, err := offer()
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	r := benchReport{
		Path: path, Connections: f.connections, Pipeline: f.pipeline, Asked: f.rate,
		PerSecond: s.PerSecond(), Answers: len(s.Times), Refused: s.Refused,
		P50: s.Percentile(50), P99: s.Percentile(99), P999: s.Percentile(99.9),
		Longest: s.Percentile(100),
	}
	return a.Print(r, r.writeText)
}

func (r benchReport) writeText(w io.Writer) {
	fmt.Fprintf(w, "%.0f answers a second, %d in all\n", r.PerSecond, r.Answers)
	fmt.Fprintf(w,
		"they took %.2f ms (half of them), %.2f ms (99 %%), %.2f ms (99.9 %%), %.2f ms (the longest)\n", r.P50/1000, r.P99/1000, r.P999/1000, r.Longest/1000)
	if r.Refused > 0 {
		fmt.Fprintf(w, "%s refused with 503: more was written than could be committed\n",
			escape.Plural(r.Refused, "request was", "requests were"))
	}
}

// maxBodyBytes bounds a file with the body of requests, in bytes.
const maxBodyBytes = 64 << 20

// requestBuilder returns a function that makes the text of a request from a number.
func (f *benchFlags) requestBuilder(path string) (func(n int) []byte, error) {
	u, err := url.ParseRequestURI(strings.ReplaceAll(path, "{n}", "0"))
	if err != nil || u.IsAbs() || strings.ContainsAny(path, " \r\n") {
		return nil, cmdutil.Usagef("the path %q: want one like /app/commit", path)
	}
	body := []byte(f.data)
	if name, ok := strings.CutPrefix(f.data, "@"); ok {
		if body, err = textfile.ReadBounded(name, maxBodyBytes); err != nil {
			return nil, fmt.Errorf("--data: %w", err)
		}
	}
	method := f.method
	if method == "" {
		method = "GET"
		if f.data != "" {
			method = "POST"
		}
	}
	head := "host: bench\r\n"
	if f.data != "" {
		head += "content-type: " + f.contentType + "\r\n"
	}
	if f.wait != "" {
		head += "x-concordat-wait: " + f.wait + "\r\n"
	}
	if strings.ContainsAny(method+f.contentType, "\r\n") {
		return nil, cmdutil.Usagef("--method and --content-type must be a single line")
	}
	return func(n int) []byte {
		number := fmt.Sprint(n % f.keys)
		text := bytes.ReplaceAll(body, []byte("{n}"), []byte(number))
		return fmt.Appendf(nil, "%s %s HTTP/1.1\r\n%scontent-length: %d\r\n\r\n%s", method,
			strings.ReplaceAll(path, "{n}", number), head, len(text), text)
	}, nil
}

// connectionKeyStride is the distance between the numbers of two connections.
const connectionKeyStride = 7919

// maxConcurrentDials is the number of handshakes at once.
const maxConcurrentDials = 16

// openConnections opens all connections to the first address.
func (f *benchFlags) openConnections(ctx context.Context,
	request func(int) []byte) ([]load.Caller, error) {
	conf, address, err := f.dialConfig(ctx)
	if err != nil {
		return nil, err
	}
	list, errs := make([]load.Caller, f.connections), make([]error, f.connections)
	slots := make(chan struct{}, maxConcurrentDials)
	var all sync.WaitGroup
	for i := range f.connections {
		all.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			conn, err := connection.OpenTLS(ctx, conf, address)
			if err != nil {
				errs[i] = err
				return
			}
			n := i * connectionKeyStride
			h := load.NewHTTP(conn)
			h.Next = func() []byte {
				n++
				return request(n)
			}
			list[i] = h
		})
	}
	all.Wait()
	var open []load.Caller
	for i, c := range list {
		if errs[i] == nil {
			open = append(open, c)
		}
	}
	if len(open) < f.connections {
		return open, fmt.Errorf("%d of %d connections could not be opened: %w",
			f.connections-len(open), f.connections, firstError(errs))
	}
	return open, nil
}

func firstError(errs []error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// listeningTimeout is how long a node may take to accept a connection before the next one is tried.
const listeningTimeout = 3 * time.Second

// firstListening returns the first address that accepts a connection, or else the last one.
func firstListening(urls []string) string {
	for _, text := range urls[:len(urls)-1] {
		u, err := url.Parse(text)
		if err != nil || u.Scheme != "https" || u.Port() == "" {
			return text // the caller reports it
		}
		if conn, err := (dial.Dialer{Timeout: listeningTimeout}).Dial("tcp", u.Host); err == nil {
			_ = conn.Close() // nothing was sent
			return text
		}
	}
	return urls[len(urls)-1]
}

// dialConfig returns the address of the connections and their trusted certificates.
func (f *benchFlags) dialConfig(ctx context.Context) (*tls.Config, string, error) {
	text := firstListening(strings.Split(f.service.URL, ","))
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" || u.Port() == "" {
		return nil, "", cmdutil.Usagef("--url %q: want https://HOST:PORT", text)
	}
	pem, err := f.service.Credentials.ReadCert(f.service.Cert)
	if err != nil {
		return nil, "", fmt.Errorf("the service's certificate: %w: name it with --service-cert",
			err)
	}
	conf := &tls.Config{
		RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"},
	}
	if !conf.RootCAs.AppendCertsFromPEM(pem) {
		return nil, "", errors.New("--service-cert: no PEM certificate found in it")
	}
	if f.cert == "" {
		return conf, u.Host, nil
	}
	id, err := f.loadIdentity(ctx)
	if err != nil {
		return nil, "", err
	}
	conf.Certificates = []tls.Certificate{*id}
	return conf, u.Host, nil
}

// loadIdentity returns the user's certificate with its key.
func (f *benchFlags) loadIdentity(ctx context.Context) (*tls.Certificate, error) {
	if f.signer == "" {
		cert, key, err := f.service.Credentials.ReadPair("user", f.cert, f.key)
		if err != nil {
			return nil, err
		}
		return client.Identity(cert, key)
	}
	cert, err := f.service.Credentials.ReadCert(f.cert)
	if err != nil {
		return nil, fmt.Errorf("user certificate: %w", err)
	}
	sign, err := cmdutil.NewProgramSigner(f.signer)
	if err != nil {
		return nil, err
	}
	return client.VaultIdentity(ctx, cert, sign)
}
