package attest

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/ledger/keys"
	"concordat/node/attest"
	"concordat/node/attest/pin"
	"concordat/node/client"
	"concordat/node/client/credential"
	"concordat/node/tools/cli/cmdutil"
)

type verifyFlags struct {
	cert, pin, pccs string
	app             string // the digest that --app names
	recovered       bool
	policy          cmdutil.EvidenceFlags
}

const verifyTimeout = time.Minute

func (a app) verifyCmd() *cobra.Command {
	var f verifyFlags
	c := &cobra.Command{
		Use:   "verify URL",
		Short: "Verify a running service from outside, and pin it",
		Long: "Connects to a node and verifies its evidence up to the vendor's root. The evidence must be about the key of this\n" +
			"connection. Then it verifies the evidence of all other nodes that the members trust. It prints what code they run, and\n" +
			"the certificate of their service. With --service-cert, that service must have endorsed the node. Exit code 4 means\n" +
			"that the service is refused.\n\n" +
			"These nodes cannot prove who had the service's key before them: `concordat ledger show DIR --node-evidence` verifies every\n" +
			"node that the ledger ever had.\n\n" +
			"--pin names a file. If it does not exist, code, versions and certificate are written to it. If it exists, the service\n" +
			"must still match it. Check the measurements before you pin them: only you know which code you expect. Without\n" +
			"--service-cert the pin also has the service's authority, if there is one, so it outlasts recoveries.\n\n" +
			"--recovered is for members, before they vote to open a recovered service. That service has a new certificate. Every\n" +
			"node that has its secrets, removed nodes too, must run the pinned code.",
		Example: "  concordat attest verify https://127.0.0.1:8000 --pin service.pin.json\n" +
			"  concordat attest verify https://127.0.0.1:8000 --service-cert service_cert.pem --allow virtual --output json\n" +
			"  concordat attest verify https://127.0.0.1:8000 --recovered --service-cert new_service_cert.pem --pin service.pin.json",
		Args: cmdutil.ExactArgs(1, "the address of a node"),
		RunE: func(c *cobra.Command, args []string) (err error) {
			f.app, err = ReadAppFlag(a.App, c)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context(), verifyTimeout)
			defer cancel()
			return a.runVerify(ctx, f, args[0])
		},
	}
	c.Flags().StringVar(&f.cert, "service-cert", "",
		"certificate of the service, if you have it from somebody you trust; or a former pin of that service")
	c.Flags().StringVar(&f.pin, "pin", "",
		"file with the expected code, versions and certificate; it is written if it does not exist")
	a.AddCCFFlag(c)
	c.Flags().String("app", "",
		"digest or folder of the JavaScript app that must be deployed; a new pin then names it")
	c.Flags().BoolVar(&f.recovered, "recovered", false,
		"the service was recovered after it was pinned: check it against the pinned code and --service-cert")
	f.policy.AddFlags(c)
	addPCCSFlag(c, &f.pccs)
	return c
}

// verifiedNode is the printed form of a node.
type verifiedNode struct {
	ID string `json:"node_id"`
	*claimsView
}

// verifiedService is the output of the command.
type verifiedService struct {
	Service string         `json:"service_certificate"`
	ID      string         `json:"service_id"` // digest of the service's key
	Nodes   []verifiedNode `json:"nodes"`
	App     string         `json:"app,omitempty"`    // if it was checked
	Pinned  string         `json:"pinned,omitempty"` // the written file

	authority []byte // that has certified the service; nil for none
}

func (a app) runVerify(ctx context.Context, f verifyFlags, url string) error {
	expected, err := f.loadPin()
	if err != nil {
		return err
	}
	if f.recovered && (expected == nil || f.cert == "") {
		return cmdutil.Usagef("--recovered needs --pin with a file from before the disaster, and --service-cert with the new certificate")
	}
	cert, err := f.resolveServiceCert(ctx, url, expected)
	if err != nil {
		return err
	}
	usePCCS(ctx, &f.policy, f.pccs)
	registry, err := f.policy.Verifiers(nil)
	if err != nil {
		return err
	}
	observed := &pin.Pin{Service: string(cert)}
	observed.App, err = f.expectedApp(expected)
	if err != nil {
		return err
	}
	list := (*client.Client).Nodes
	if f.recovered {
		expected.Service, list = observed.Service, (*client.Client).Holders
	}
	out, err := verifyService(ctx, url, registry, observed, expected, list)
	if err != nil {
		return err
	}
	if f.pin != "" && expected == nil {
		if f.cert == "" { // whoever names a certificate has chosen what to trust
			observed.Service += string(out.authority)
		}
		if err := writePin(f.pin, observed); err != nil {
			return err
		}
		out.Pinned = f.pin
	}
	if err := a.Print(out, out.writeText); err != nil {
		return err
	}
	a.Advise("%s", out.conclusion(expected != nil))
	return nil
}

// loadPin returns the content of the pin, nil if there is none yet.
func (f *verifyFlags) loadPin() (*pin.Pin, error) {
	if f.pin == "" {
		return nil, nil
	}
	p, err := cmdutil.ReadPin(f.pin)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return p, err
}

// resolveServiceCert returns the certificate under which nodes must be endorsed: the user's or the
// pinned one. Without either it is the one that the node shows, which the node's evidence then
// covers.
func (f *verifyFlags) resolveServiceCert(ctx context.Context, url string,
	expected *pin.Pin) ([]byte, error) {
	switch {
	case f.cert != "":
		return readCertOrPin(f.cert)
	case expected != nil:
		return []byte(expected.Service), nil
	}
	text, err := client.ServiceOf(ctx, url)
	if err != nil {
		return nil, err
	}
	return keys.SplitCertsPEM(text)[0], nil // no evidence would cover further ones
}

// readCertOrPin returns the certificates in the file of --service-cert. With a former pin there, a
// new one is of the same service.
func readCertOrPin(file string) ([]byte, error) {
	if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() { // a pipe is read once
		if former, err := cmdutil.ReadPin(file); err == nil {
			return []byte(former.Service), nil
		}
	}
	cert, err := credential.Reader{}.ReadCert(file)
	if err != nil {
		return nil, fmt.Errorf("--service-cert: %w", cmdutil.UsageIfMalformed(err))
	}
	return cert, nil
}

// evidenceLister fetches the evidence of a service's nodes.
type evidenceLister func(*client.Client, context.Context) ([]*client.Evidence, error)

// verifyService verifies all nodes. It verifies the contacted node first, before it sends that node
// any other request.
func verifyService(ctx context.Context, url string, v attest.Verifier, observed, expected *pin.Pin,
	list evidenceLister) (*verifiedService, error) {
	if expected != nil {
		observed.Service = keepPinned(observed.Service, expected.Service)
		if observed.Service == "" {
			return nil, cmdutil.Refused(errors.New("--service-cert is of another service than the pinned one"))
		}
	}
	out := &verifiedService{}
	if err := out.setService(observed.Service); err != nil {
		return nil, err
	}
	verifyNode := func(e *client.Evidence) (*attest.Claims, error) {
		c, err := pin.Verify(v, e)
		if err == nil && expected != nil {
			err = expected.Allows(c)
		}
		return c, err
	}
	c, err := client.New(client.Options{URL: url, ServiceCert: []byte(observed.Service),
		Demand: func(e *client.Evidence) error {
			_, err := verifyNode(e)
			return err
		}})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	nodes, err := list(c, ctx)
	if errors.Is(err, client.ErrEvidence) || errors.Is(err, client.ErrNoLeader) {
		return nil, withVerifyExitCode(err)
	}
	if err != nil {
		return nil, err
	}
	for _, e := range nodes {
		claims, err := verifyNode(e)
		if err != nil {
			return nil, withVerifyExitCode(fmt.Errorf("node %s: %w", cmdutil.ShortID(e.NodeID),
				err))
		}
		if err := observed.Add(claims); err != nil {
			return nil, withVerifyExitCode(fmt.Errorf("node %s: %w", cmdutil.ShortID(e.NodeID),
				err))
		}
		out.Nodes = append(out.Nodes, verifiedNode{e.NodeID, newClaimsView(claims)})
	}
	if len(keys.SplitCertsPEM([]byte(observed.Service))) > 1 { // show the one that answered
		present, err := c.ServiceCertificate(ctx)
		if err != nil {
			return nil, err
		}
		if err := out.setService(string(present)); err != nil {
			return nil, err
		}
	}
	out.App = observed.App
	if err := checkApp(ctx, c, observed); err != nil {
		return nil, err
	}
	out.authority, err = c.AuthorityCertificate(ctx)
	return out, err
}

// keepPinned returns those certificates of a PEM text whose keys a pin has.
func keepPinned(given, pinned string) (kept string) {
	pinnedCerts, _ := keys.ParseCertsPEM([]byte(pinned)) // none after an error
	for _, text := range keys.SplitCertsPEM([]byte(given)) {
		cert, err := keys.ParseCertPEM(text)
		if err == nil && slices.ContainsFunc(pinnedCerts, func(p *x509.Certificate) bool {
			return keys.CertKeyID(p) == keys.CertKeyID(cert)
		}) {
			kept += string(text)
		}
	}
	return kept
}

func (s *verifiedService) setService(pem string) error {
	cert, err := keys.ParseCertPEM([]byte(pem))
	if err != nil {
		return fmt.Errorf("the service's certificate: %w", err)
	}
	s.Service, s.ID = pem, keys.CertKeyID(cert)
	return nil
}

func writePin(name string, p *pin.Pin) error {
	text, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return err
	}
	if err := cmdutil.WriteOutputFile(name, append(text, '\n'), 0o644); err != nil {
		return fmt.Errorf("--pin: %w", err)
	}
	return nil
}

func (s *verifiedService) writeText(w io.Writer) {
	fmt.Fprintf(w, "the evidence of the service's nodes verifies (%d)\n  service      %s\n",
		len(s.Nodes), s.ID)
	if s.App != "" {
		fmt.Fprintf(w, "  app          %s\n", s.App)
	}
	for _, n := range s.Nodes {
		fmt.Fprintf(w, "node %s\n", n.ID)
		n.claimsView.writeText(w)
	}
	if s.Pinned != "" {
		fmt.Fprintf(w, "pinned in %s: later runs check the service against it\n", s.Pinned)
	}
}

// conclusion says what the evidence proves. Without an earlier pin, it may be of any code.
func (s *verifiedService) conclusion(hadPin bool) string {
	lines := []string{"The nodes' evidence verifies, and their code is the code in the pin."}
	if !hadPin {
		lines = []string{"The nodes' evidence verifies. It says which code they run, not that you can trust that code."}
	}
	for _, n := range s.Nodes {
		for _, weakness := range n.weaknesses {
			if line := "But " + escape.Line(weakness) + "."; !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
	}
	if !hadPin {
		lines = append(lines, "Compare the measurement and any host data with those of your own build.")
	}
	return strings.Join(lines, "\n")
}
