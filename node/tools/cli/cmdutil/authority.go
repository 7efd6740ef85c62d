// authority.go takes a profile through an overlap of certificate authorities, where no follower
// does.

package cmdutil

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/tools/follow/memdir"
)

// authorityTimeout bounds the question for the authorities, which only prepares later commands.
const authorityTimeout = 2 * time.Second

// maxAuthorityFile bounds a file with two authorities, in bytes.
const maxAuthorityFile = 2 * keys.MaxPEM

// FollowAuthority is followAuthority for a command that has made its own client, from the content
// of a file.
func FollowAuthority(c *cobra.Command, service *client.Client, file string, cert []byte) {
	(&ServiceFlags{cmd: c, Cert: file}).followAuthority(service, cert)
}

// followAuthority updates the ca_cert.pem of the active profile, if the command trusts that. cert
// is its content, and service a client that trusts nothing else. It reports whether that client is
// of no use any more.
func (s *ServiceFlags) followAuthority(service *client.Client, cert []byte) (isCutOff bool) {
	// a group such as `gov new` has a context only with a profile
	if s.cmd == nil || s.cmd.Context() == nil || s.VerifyEvidence != nil || s.DefersSave {
		return false
	}
	p := ActiveProfile(s.cmd)
	return p != nil && p.ServiceCert == s.Cert &&
		updateAuthority(s.cmd.Context(), s.cmd.ErrOrStderr(), p, service, cert)
}

// updateAuthority takes the next step of an overlap from a node. If the service shows no trusted
// certificate any more, only the member's follower on another machine can vouch for the new one,
// and the result says whether it has.
func updateAuthority(ctx context.Context, log io.Writer, p *profile.Profile, service *client.Client,
	cert []byte) (isCutOff bool) {
	file := p.ServiceCert
	if filepath.Base(file) != "ca_cert.pem" || isFollowed(p) {
		return false
	}
	isUnchanged := func() bool { // it may also have more than certificates
		present, err := textfile.ReadBounded(file, maxAuthorityFile)
		return err == nil && bytes.Equal(present, cert)
	}
	limited, cancel := context.WithTimeout(ctx, authorityTimeout)
	defer cancel()
	shown, err := service.AuthorityCertificate(limited)
	if err != nil && memdir.IsRemote(p.Memory) && isUnchanged() {
		return memdir.Of(p.Memory).Refresh(ctx) == nil && !isUnchanged()
	}
	if err != nil || !continuesOverlap(cert, shown) || !isUnchanged() {
		return false // the command reports a silent service
	}
	if err := memdir.ReplaceAuthorities(file, cert, string(shown)); err != nil {
		fmt.Fprintf(log, "members are replacing the certificate authority, and %s is not up to date: %v\n", file, err)
		return false
	}
	fmt.Fprintf(log, "members are replacing the certificate authority: %s is updated\n", file)
	return false
}

// isFollowed reports whether a follower runs for a profile. It verifies the vote, so it goes first.
func isFollowed(p *profile.Profile) bool {
	if p.Memory == "" {
		return false
	}
	status, err := memdir.In(p.Memory).Status()
	return err == nil && !status.IsStale(time.Now(), memdir.MaxStatusAge)
}

// continuesOverlap reports whether the authorities that a node shows are the next step for a file:
// from the former to both, or from both to the new one. Those of an overlap have one name.
func continuesOverlap(file, shown []byte) bool {
	have, _ := keys.ParseCertsPEM(file) // none after an error
	next, _ := keys.ParseCertsPEM(shown)
	for _, cert := range slices.Concat(have, next) {
		if len(next) == 0 || !keys.IsAuthority(cert) ||
			!bytes.Equal(cert.RawSubject, next[0].RawSubject) {
			return false
		}
	}
	switch {
	case len(have) == 0:
		return false
	case len(next) == 2:
		return have[len(have)-1].Equal(next[0])
	}
	return len(have) == 2 && have[1].Equal(next[0])
}
