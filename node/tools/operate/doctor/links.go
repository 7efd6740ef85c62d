// links.go measures the round trip from this machine to the other nodes of its service.

package doctor

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"concordat/ledger/base/dial"
	"concordat/ledger/base/textfile"
	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/cluster/transfer/catchup"
	"concordat/node/host/config"
	"concordat/node/tools/operate/knownurls"
	"concordat/node/tools/operate/ownnode"
	"concordat/node/tools/operate/seeds"
)

// electionRoundTrips is how many round trips an election timeout should last. A lost packet costs
// about three, and an election needs two.
const electionRoundTrips = 10

// checkLinks has only warnings, because the other nodes may start after this one.
func checkLinks(ctx context.Context, m *Machine, c *config.Node, report reportFunc) {
	c = cmp.Or(c, m.FolderConfig)
	timeout := config.Default().Consensus.ElectionTimeout.Duration
	if c != nil {
		timeout = c.Consensus.ElectionTimeout.Duration
	}
	urls := m.ListOtherNodes(ctx, c)
	if len(urls) == 0 && c != nil {
		report(OK, "no other node is known yet, so no round trip was measured")
	}
	trips, errs := make([]time.Duration, len(urls)), make([]error, len(urls))
	var all sync.WaitGroup
	for i, url := range urls {
		all.Go(func() { trips[i], errs[i] = m.RoundTrip(ctx, url) })
	}
	all.Wait()
	for i, url := range urls {
		address := strings.TrimPrefix(url, "https://")
		switch trip := trips[i].Round(100 * time.Microsecond); {
		case errs[i] != nil:
			report(Warning, "the round trip to %s was not measured: %v: start that node, or open its port", address, errs[i])
		case electionRoundTrips*trip > timeout:
			report(Warning, "the round trip to %s takes %v, which is too long for an election timeout of %v: set consensus.election_timeout to at least %v on all nodes",
				address, trip, timeout,
				(electionRoundTrips*trip + time.Second - 1).Truncate(time.Second))
		default:
			report(OK, "the round trip to %s takes %v", address, trip)
		}
	}
}

// listOtherNodes begins with what the configuration and the folder's profile know, and asks the
// service for the rest. c may be nil.
func listOtherNodes(ctx context.Context, c *config.Node) []string {
	var known []string
	var certFile string
	var own []ownnode.Interface
	if c != nil {
		own = ownnode.InConfig(c)
	}
	if c != nil && (c.Command.Type == "Join" || c.Command.Type == "Auto") {
		hints, _ := textfile.ReadBounded(filepath.Join(c.Ledger.Directory, catchup.SeatHintsName),
			textfile.MaxTextSize) // a node writes them once it has a seat
		for address := range strings.FieldsSeq(c.Command.Join.Target + " " + string(hints)) {
			known = append(known, "https://"+address)
		}
		certFile = c.Command.ServiceCert
	}
	if p, _ := profile.ReadFolder("."); p != nil { // other commands report a bad one
		known, certFile = append(known, knownurls.Of(p)...), cmp.Or(p.ServiceCert, certFile)
	}
	withoutOwn := func(urls []string) []string {
		return slices.DeleteFunc(urls, func(url string) bool { return ownnode.HasURL(own, url) })
	}
	var book seeds.Book
	known = withoutOwn(book.URLs(known...))
	cert, _ := textfile.ReadBounded(certFile, textfile.MaxTextSize) // checkCertificates reports it
	service, err := client.New(client.Options{URL: strings.Join(known, ","), ServiceCert: cert})
	if err != nil {
		return known
	}
	defer service.Close()
	if book.Refresh(ctx, service, known...); len(book.Nodes) == 0 {
		return known
	}
	return withoutOwn(book.Nodes)
}

const (
	// roundTripProbes is the number of requests to a node. The first also makes the connection.
	roundTripProbes = 5
	// roundTripTimeout bounds each of them, and maxProbeBytes its response.
	roundTripTimeout, maxProbeBytes = 10 * time.Second, 64 << 10
)

// measureRoundTrip returns the time of the fastest of some small requests on one connection. The
// handshake of TCP would be no measure, since a forwarder nearby may answer it. Like a node, it
// uses no proxy.
func measureRoundTrip(ctx context.Context, url string) (time.Duration, error) {
	transport := &http.Transport{ // nothing of the response is used, and nothing secret is sent
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12},
		ForceAttemptHTTP2: true, DialContext: dial.Context,
	}
	defer transport.CloseIdleConnections()
	var took []time.Duration
	for range roundTripProbes {
		began := time.Now()
		if err := probeNode(ctx, transport, url); err != nil {
			return 0, err
		}
		took = append(took, time.Since(began))
	}
	return slices.Min(took), nil
}

func probeNode(ctx context.Context, transport http.RoundTripper, url string) error {
	ctx, cancel := context.WithTimeout(ctx, roundTripTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/node/version", nil)
	if err != nil {
		return err
	}
	response, err := transport.RoundTrip(request)
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.New("it does not answer")
	} else if err != nil {
		return err
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, io.LimitReader(response.Body, maxProbeBytes))
	return err
}
