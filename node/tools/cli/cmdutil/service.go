package cmdutil

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/node/client"
	"concordat/node/client/credential"
)

// ServiceFlags names the service to use. Every command that talks to a service has its flags.
type ServiceFlags struct {
	URL, Cert    string
	AllowExpired bool // accept expired certificates
	// Identity is the certificate that the client shows; nil for none.
	Identity *tls.Certificate
	// Credentials reads the files that the command names.
	Credentials credential.Reader
	// VerifyEvidence checks the evidence of a node before anything is sent to it. Nil checks
	// nothing.
	VerifyEvidence func(*client.Evidence) error
	// DefersSave leaves it to SaveURLs to write the addresses that are learnt. It is for commands
	// that must work while the disk of the own node, and so of the profile, is frozen.
	DefersSave bool

	cmd      *cobra.Command // that has the flags, or nil
	saveURLs func()
	// trusted takes the place of the file Cert: see Trust. It also has the content of a pipe, which
	// can be read only once.
	trusted []byte
}

// DefaultURL is the address of the first node of `concordat dev`.
const DefaultURL = "https://127.0.0.1:8000"

// AddFlags declares the flags.
func (s *ServiceFlags) AddFlags(c *cobra.Command, env func(string) string) {
	s.cmd, s.Credentials = c, CredentialReader(c)
	c.Flags().StringVar(&s.URL, "url", cmp.Or(env("CONCORDAT_URL"), DefaultURL),
		"address of the service, or of several of its nodes, separated by commas; CONCORDAT_URL is the default if set")
	c.Flags().StringVar(&s.Cert, "service-cert", "service_cert.pem", "certificate of the service")
	AddReaderFlag(c)
	UseProfile(c)
}

// AddExpiredFlag declares the flag of commands with which members renew certificates.
func (s *ServiceFlags) AddExpiredFlag(c *cobra.Command) {
	c.Flags().BoolVar(&s.AllowExpired, "expired", false,
		"accept expired certificates of the service and the node, to renew them")
}

// PrimaryWaitTimeout is how long a command waits until its nodes have a primary: a few times the
// default length of an election.
const PrimaryWaitTimeout = 20 * time.Second

// BusyWaitTimeout is how long a command repeats a request that the service refuses for its load.
const BusyWaitTimeout = 2 * time.Minute

// ReadServiceCert reads the certificate that --service-cert names, as PEM. It asks for no
// passphrase.
func ReadServiceCert(name string) ([]byte, error) {
	cert, err := credential.Reader{}.ReadCert(name)
	if err != nil {
		return nil, fmt.Errorf("the service's certificate: %w: name it with --service-cert",
			UsageIfMalformed(err))
	}
	return cert, nil
}

// Connect makes a client that trusts only the service's certificate.
func (s *ServiceFlags) Connect() (*client.Client, error) {
	cert, err := s.readCert()
	if err != nil {
		return nil, fmt.Errorf("the service's certificate: %w: name it with --service-cert", err)
	}
	o := client.Options{
		URL: s.URL, ServiceCert: cert, Expired: s.AllowExpired, Identity: s.Identity,
		Demand: s.VerifyEvidence, RetryBusy: BusyWaitTimeout,
	}
	if s.cmd != nil {
		o.URL = s.CurrentURL(s.cmd.Context(), cert)
		o.Progress = TransferPrinter(s.cmd.ErrOrStderr())
	}
	if strings.Contains(o.URL, ",") {
		o.Retry = PrimaryWaitTimeout
	}
	service, err := client.New(o)
	if err == nil && s.followAuthority(service, cert) {
		service.Close()
		return s.Connect()
	}
	return service, err
}

// Trust makes clients trust some certificates in PEM, and not those of --service-cert.
func (s *ServiceFlags) Trust(certs []byte) { s.trusted = certs }

func (s *ServiceFlags) readCert() ([]byte, error) {
	if s.trusted != nil {
		return s.trusted, nil
	}
	cert, err := s.Credentials.ReadCert(s.Cert)
	if info, _ := os.Stat(s.Cert); err == nil && (info == nil || !info.Mode().IsRegular()) {
		s.trusted = cert
	}
	return cert, err
}

// ConnectAs is like Connect for a client that presents a certificate, unless both names of files
// are empty. role is for errors.
func (s *ServiceFlags) ConnectAs(role, certFile, keyFile string) (*client.Client, error) {
	if certFile == "" && keyFile == "" {
		return s.Connect()
	}
	cert, key, err := s.Credentials.ReadPair(role, certFile, keyFile)
	if err != nil {
		return nil, err
	}
	if s.Identity, err = client.Identity(cert, key); err != nil {
		return nil, err
	}
	return s.Connect()
}

// LoadMember returns the signing member, from the files of certificate and private key.
func (s *ServiceFlags) LoadMember(certFile, keyFile string) (*client.Member, error) {
	cert, key, err := s.Credentials.ReadPair("member", certFile, keyFile)
	if err != nil {
		return nil, err
	}
	return client.NewMember(cert, key)
}
