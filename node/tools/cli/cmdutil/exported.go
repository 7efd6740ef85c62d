// exported.go is for a member whose node, follower and backup job run from exports of its folder.

package cmdutil

import (
	"context"
	"errors"
	"io"
	"net"
	"path/filepath"
	"strconv"
	"strings"

	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/knownurls"
)

// ReadExportState returns nil unless the folder of a profile has an export. p may be nil.
func (a *App) ReadExportState(p *profile.Profile) *founding.ExportState {
	if p == nil || p.MemberCert == "" {
		return nil
	}
	folder, err := founding.OpenFolder(filepath.Dir(p.MemberCert), a.ProfileStore())
	if err != nil {
		return nil // a profile of `concordat login` needs no such folder
	}
	return folder.ReadExportState()
}

// UpdateAuthorityOfExported brings ca_cert.pem up to date in a folder in which no follower runs.
func UpdateAuthorityOfExported(ctx context.Context, log io.Writer, p *profile.Profile) {
	if founding.ExportCommand(filepath.Dir(p.ServiceCert)) != "" {
		UpdateAuthority(ctx, log, p)
	}
}

// UpdateAuthority brings the ca_cert.pem of a profile up to date, as far as anybody answers.
func UpdateAuthority(ctx context.Context, log io.Writer, p *profile.Profile) {
	cert, err := ReadServiceCert(p.ServiceCert)
	if err != nil {
		return // the command reports that
	}
	service, err := client.New(client.Options{
		URL: strings.Join(knownurls.Of(p), ","), ServiceCert: cert,
	})
	if err == nil {
		defer service.Close()
		updateAuthority(ctx, log, p, service, cert)
	}
}

// LearnURLs brings the authority of a profile up to date, and returns the nodes' addresses.
func LearnURLs(ctx context.Context, log io.Writer, p *profile.Profile) []string {
	if p.Invitation != "" {
		return knownurls.Of(p)
	}
	UpdateAuthority(ctx, log, p)
	if cert, err := ReadServiceCert(p.ServiceCert); err == nil { // the export reports an error
		_, save := knownurls.Learn(ctx, p, cert)
		save()
	}
	return knownurls.Of(p)
}

// LinkAddress is the value of a flag with the HOST:PORT of a follower.
type LinkAddress string

// Set implements pflag.Value.
func (l *LinkAddress) Set(text string) error {
	host, port, _ := net.SplitHostPort(text)
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || host == "" ||
		strings.ContainsAny(host, "/@?# ") {
		return errors.New("want the HOST:PORT at which this machine reaches the follower, as follower.example.com:8600")
	}
	*l = LinkAddress(text)
	return nil
}

func (l *LinkAddress) String() string { return string(*l) }

// Type implements pflag.Value.
func (*LinkAddress) Type() string { return "string" }
