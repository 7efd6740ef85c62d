// addresses.go adds what the ledger says to the addresses of a profile.

package cmdutil

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/tools/follow"
	"concordat/node/tools/seeds"
)

// KnownURLs returns a profile's seeds, with the addresses that its commands and its follower have
// learnt. It asks no node.
func KnownURLs(p *profile.Profile) []string {
	return seeds.Read(p.NodesFile(), p.URLs).URLs(readFollowedURLs(p)...)
}

func readFollowedURLs(p *profile.Profile) []string {
	if p.Memory == "" {
		return nil
	}
	status, err := follow.MemoryIn(p.Memory).Status()
	if err != nil {
		return nil
	}
	return status.SeatURLs
}

// LearnURLs is like KnownURLs, but first asks the service of a certificate, and saves its answer.
func LearnURLs(ctx context.Context, p *profile.Profile, cert []byte) []string {
	book, followed := seeds.Read(p.NodesFile(), p.URLs), readFollowedURLs(p)
	service, err := client.New(client.Options{URL: strings.Join(p.URLs, ","), ServiceCert: cert})
	if err != nil {
		return p.URLs // the command reports that
	}
	defer service.Close()
	if book.Refresh(ctx, service, followed...) && p.NodesFile() != "" {
		_ = book.Write(p.NodesFile()) // in a folder that is read-only, each command learns anew
	}
	return book.URLs(followed...)
}

// filledAnnotation of the flag --url has the value that a profile gave it.
const filledAnnotation = "filled"

func (l commandLine) fillURLs(p *profile.Profile) {
	if !l.given("url") && len(p.URLs) > 0 {
		urls := strings.Join(KnownURLs(p), ",")
		l.fill("url", urls)
		_ = l.cmd.Flags().SetAnnotation("url", filledAnnotation, []string{urls}) // the flag exists
	}
}

// CurrentURL brings a value of --url up to date, if a profile supplied it. Addresses that the user
// named stay as they are.
func CurrentURL(ctx context.Context, c *cobra.Command, url string, cert []byte) string {
	filled := c.Flag("url").Annotations[filledAnnotation]
	if len(filled) == 0 || filled[0] != url {
		return url
	}
	return strings.Join(LearnURLs(ctx, ActiveProfile(c), cert), ",")
}

// CurrentURL is the function of that name for these flags. With VerifyEvidence it sends nothing.
func (s *ServiceFlags) CurrentURL(ctx context.Context, cert []byte) string {
	if s.cmd == nil || s.VerifyEvidence != nil {
		return s.URL
	}
	return CurrentURL(ctx, s.cmd, s.URL, cert)
}
