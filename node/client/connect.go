package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"concordat/ledger/base/textfile"
	"concordat/ledger/cose"
	"concordat/node/client/credential"
	"concordat/node/client/profile"
)

// maxConfigBytes bounds a certificate, and the addresses beside a profile.
const maxConfigBytes = 1 << 20

const coseType = "application/cose"

// Credential is how a client of Connect says who it is. The zero value is anonymous. Tokens and
// signatures go with Submit, Read, Pages and Events, and not with Do.
type Credential struct {
	certFile, keyFile string
	reader            credential.Reader
	signs             bool
	token             func(context.Context) (string, error)
}

// Certificate is a TLS client certificate, which its issuers may follow in the file. The client
// reads both files again when they change.
func Certificate(certFile, keyFile string) Credential {
	return Credential{certFile: certFile, keyFile: keyFile}
}

// SignedBy signs method, target and body of each write, for the policy user_cose_sign1. Reads are
// anonymous. A body with the content type application/cose is sent as it is: see CallError.Body.
func SignedBy(certFile, keyFile string) Credential {
	return Credential{certFile: certFile, keyFile: keyFile, signs: true}
}

// ReadBy returns the credential with a reader for its files, which can decrypt a key.
func (as Credential) ReadBy(r credential.Reader) Credential {
	as.reader = r
	return as
}

// Token is a bearer token.
func Token(token string) Credential {
	return TokenFrom(func(context.Context) (string, error) { return token, nil })
}

// TokenFrom asks for a bearer token once for each call, possibly from several goroutines.
func TokenFrom(source func(context.Context) (string, error)) Credential {
	return Credential{token: source}
}

// Connect makes a client for the nodes at some addresses. It trusts only trustFile: ca_cert.pem,
// which outlasts recoveries, service_cert.pem, or a file with several of these. It refuses a pin,
// which only package attested can check. It sends nothing yet.
func Connect(urls []string, trustFile string, as Credential) (*Client, error) {
	return Settings{}.Connect(urls, trustFile, as)
}

// Connect is the function Connect with these settings.
func (s Settings) Connect(urls []string, trustFile string, as Credential) (*Client, error) {
	if trustFile == "" && s.TLS != nil {
		return s.ConnectTrusting(urls, nil, as)
	}
	trusted, err := textfile.ReadBounded(trustFile, maxConfigBytes)
	if err != nil {
		return nil, err
	}
	return s.ConnectTrusting(urls, trusted, as)
}

// ConnectTrusting is Connect with the content of the trusted file.
func (s Settings) ConnectTrusting(urls []string, trusted []byte, as Credential) (*Client, error) {
	o := s.options(urls, trusted)
	stamps := as.stampFiles()
	signer, err := as.loadKey(&o)
	if err != nil {
		return nil, err
	}
	c, err := s.newClient(o)
	if err != nil {
		return nil, err
	}
	c.caller = caller{token: as.token, signer: signer}
	if o.Identity != nil {
		s.addRenewal(c, o, as, stamps)
	}
	return c, nil
}

func (s Settings) options(urls []string, trusted []byte) Options {
	return Options{URL: strings.Join(urls, ","), ServiceCert: slices.Clone(trusted), Demand: s.Demand}
}

// loadKey returns the key that signs bodies, or puts that for TLS into the options.
func (as Credential) loadKey(o *Options) (*Member, error) {
	if as.certFile == "" && as.keyFile == "" {
		return nil, nil
	}
	cert, key, err := as.reader.ReadPair("user", as.certFile, as.keyFile)
	if err != nil {
		return nil, err
	}
	if as.signs {
		return NewMember(cert, key)
	}
	o.Identity, err = Identity(cert, key)
	return nil, err
}

// ConnectProfile is Connect with the addresses and the certificate of a profile of `concordat
// login`. It never uses the member's key. The name "" means CONCORDAT_PROFILE, else this folder's
// profile, else the current one.
func ConnectProfile(name string, as Credential) (*Client, error) {
	return Settings{}.ConnectProfile(name, as)
}

// ConnectProfile is the function ConnectProfile with these settings.
func (s Settings) ConnectProfile(name string, as Credential) (*Client, error) {
	p, err := findProfile(cmp.Or(name, os.Getenv("CONCORDAT_PROFILE")))
	if err != nil {
		return nil, err
	}
	return s.Connect(currentURLs(p), p.ServiceCert, as)
}

func findProfile(name string) (*profile.Profile, error) {
	store := profile.UserStore(os.Getenv)
	if name != "" {
		return store.Load(name)
	}
	p, err := profile.ReadFolder(".")
	if err != nil || p != nil && len(p.URLs) > 0 {
		return p, err
	}
	name, err = store.CurrentName()
	if err != nil || name == "" {
		return nil, cmp.Or(err, errors.New("there is no profile: run `concordat login`"))
	}
	return store.Load(name)
}

// currentURLs returns the addresses of a profile, with what commands have learnt of its nodes.
func currentURLs(p *profile.Profile) []string {
	var book struct{ Seeds, Nodes, Retired []string }
	text, err := textfile.ReadBounded(p.NodesFile(), maxConfigBytes)
	if err != nil || json.Unmarshal(text, &book) != nil || !slices.Equal(book.Seeds, p.URLs) {
		return p.URLs
	}
	return slices.DeleteFunc(slices.Concat(p.URLs, book.Nodes), func(url string) bool {
		return slices.Contains(book.Retired, url)
	})
}

// caller has the credentials that go into a request. Each may be nil.
type caller struct {
	token  func(context.Context) (string, error)
	signer *Member
}

func (c caller) addToken(ctx context.Context, r *request) error {
	if c.token == nil {
		return nil
	}
	token, err := c.token(ctx)
	if err != nil {
		return fmt.Errorf("getting a token: %w", err)
	}
	r.header.Set("Authorization", "Bearer "+strings.TrimSpace(token))
	return nil
}

func (c caller) sign(r *request) (err error) {
	if c.signer == nil || r.isIdempotent() || r.header.Get("Content-Type") == coseType {
		return nil
	}
	h := cose.RequestHeader{
		Kid: c.signer.ID, CreatedAt: cose.UnixSeconds(time.Now()), Method: r.method,
	}
	if h.Target, err = Target(r.path); err != nil {
		return err
	}
	r.header.Set("Content-Type", coseType)
	r.body, err = cose.SignUser(rand.Reader, c.signer.key, h, r.body)
	return err
}

// Target returns a path with its query as a client sends it, which is what a signature covers.
func Target(path string) (string, error) {
	u, err := url.Parse("https://node" + keepEscapedSlashes(path))
	if err != nil {
		return "", err
	}
	return u.RequestURI(), nil
}

// keepEscapedSlashes escapes the bytes before a URL's query that net/url does not take as they are.
// For one such byte, net/url would unescape the whole path and escape it anew. That turns %2F into
// a slash, and so names another resource. A path without %2F is left to net/url.
func keepEscapedSlashes(target string) string {
	path, _, _ := strings.Cut(target, "?")
	if !strings.Contains(path, "%2F") && !strings.Contains(path, "%2f") {
		return target
	}
	var escaped strings.Builder
	for _, b := range []byte(path) {
		if b <= ' ' || b > '~' || strings.IndexByte("\"<>\\^`{|}", b) >= 0 {
			fmt.Fprintf(&escaped, "%%%02X", b)
		} else {
			escaped.WriteByte(b)
		}
	}
	return escaped.String() + target[len(path):]
}
