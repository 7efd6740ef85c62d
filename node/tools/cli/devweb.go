package cli

import (
	"context"
	"math"
	"net/url"

	"github.com/spf13/pflag"

	"concordat/node/host/config"
	"concordat/node/tools/develop/dev"
	"concordat/node/tools/develop/sandbox"
	"concordat/node/tools/shared/localuser"
)

const (
	defaultTestIssuer = "https://issuer.example"
	// issuerPortOffset keeps the issuers of sandboxes with different ports apart.
	issuerPortOffset = 100
	issuerUsersFlag  = "test-issuer-users"
)

// addWebFlags declares the flags with which a web page is developed against the sandbox.
func (f *devFlags) addWebFlags(flags *pflag.FlagSet) {
	flags.StringSliceVar(&f.web.Origins, "cors", nil,
		"let web pages of this `ORIGIN` call the nodes, as in http://localhost:5173; may be repeated")
	flags.StringVar(&f.web.Issuer, "test-issuer", "",
		"run an issuer of bearer tokens that the service trusts, under this `URL` as its name")
	flags.Lookup("test-issuer").NoOptDefVal = defaultTestIssuer
	flags.IntVar(&f.web.IssuerPort, "test-issuer-port", 0,
		"port of that issuer (default: 100 above --http-port, or the system's choice with it)")
	flags.StringSliceVar(&f.web.IssuerUsers, issuerUsersFlag, nil,
		"beside your user, give tokens to these, by name or number and separated by commas; any admits all")
}

// resumeWeb takes the flags that are left out from the workspace's record.
func (f *devFlags) resumeWeb(flags *pflag.FlagSet, recorded sandbox.Web) {
	if !flags.Changed("cors") {
		f.web.Origins = recorded.Origins
	}
	if !flags.Changed("test-issuer") {
		f.web.Issuer = recorded.Issuer
	}
	if !flags.Changed("test-issuer-port") {
		f.web.IssuerPort = recorded.IssuerPort
	}
	if !flags.Changed(issuerUsersFlag) {
		f.web.IssuerUsers = recorded.IssuerUsers
	}
}

// validateWeb refuses what the service would, before an earlier sandbox is deleted.
func (f *devFlags) validateWeb() error {
	if err := config.CheckOrigins("--cors", f.web.Origins); err != nil {
		return usage("%w", err)
	}
	if f.web.Issuer == "" {
		return nil
	}
	name, err := url.Parse(f.web.Issuer)
	if err != nil || name.Scheme != "https" || name.Host == "" || name.RawQuery+name.Fragment != "" {
		return usage("--test-issuer=%q: want a name such as %s", f.web.Issuer, defaultTestIssuer)
	}
	if port := f.issuerPort(); port < 0 || port > math.MaxUint16 {
		return usage("--test-issuer-port %d: want 1 to %d", port, math.MaxUint16)
	}
	if _, err := localuser.Parse(issuerUsersFlag, f.web.IssuerUsers); err != nil {
		return usage("%w", err)
	}
	return nil
}

func (f *devFlags) issuerPort() int {
	if f.web.IssuerPort == 0 && f.port != 0 {
		return f.port + issuerPortOffset
	}
	return f.web.IssuerPort
}

// startTestIssuer returns the URL at which the issuer gives out tokens, or "" if none is asked for.
func (f *devFlags) startTestIssuer(ctx context.Context, s *sandbox.Sandbox) (string, error) {
	if f.web.Issuer == "" {
		return "", nil
	}
	key, err := s.TokenIssuerKey()
	if err != nil {
		return "", err
	}
	issuer := &dev.TokenIssuer{Name: f.web.Issuer, Key: key, Origins: f.web.Origins}
	if issuer.Users, err = localuser.Parse(issuerUsersFlag, f.web.IssuerUsers); err != nil {
		return "", err
	}
	keySet, err := issuer.KeySet()
	if err != nil {
		return "", err
	}
	if err := s.TrustTokenIssuer(ctx, issuer.Name, keySet); err != nil {
		return "", err
	}
	return issuer.Serve(ctx, f.issuerPort())
}
