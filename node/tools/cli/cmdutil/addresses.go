// addresses.go adds what the ledger says to the addresses of a profile.

package cmdutil

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/tools/follow"
	"concordat/node/tools/operate/seeds"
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
	status, err := follow.MemoryOf(p.Memory).Status()
	if err != nil {
		return nil
	}
	return status.SeatURLs
}

// learnURLs is like KnownURLs, but first asks the service of a certificate, and leaves retired
// nodes out. save keeps its answer.
func learnURLs(ctx context.Context, p *profile.Profile, cert []byte) (urls []string, save func()) {
	book, followed := seeds.Read(p.NodesFile(), p.URLs), readFollowedURLs(p)
	service, err := client.New(client.Options{URL: strings.Join(p.URLs, ","), ServiceCert: cert})
	if err != nil {
		return p.URLs, func() {} // the command reports that
	}
	defer service.Close()
	hasChanged := book.Refresh(ctx, service, followed...)
	return book.CurrentURLs(followed...), func() {
		if hasChanged && p.NodesFile() != "" {
			_ = book.Write(p.NodesFile()) // in a folder that is read-only, each command learns anew
		}
	}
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

// CurrentURL brings a value of --url up to date, if a profile supplied it. Of several addresses
// that the user named it only leaves retired nodes out.
func CurrentURL(ctx context.Context, c *cobra.Command, url string, cert []byte) string {
	url, save := learnURL(ctx, c, url, cert)
	save()
	return url
}

func learnURL(ctx context.Context, c *cobra.Command, url string, cert []byte) (string, func()) {
	filled := c.Flag("url").Annotations[filledAnnotation]
	if len(filled) == 0 || filled[0] != url {
		return withoutRetired(ctx, url, cert), func() {}
	}
	urls, save := learnURLs(ctx, ActiveProfile(c), cert)
	return strings.Join(urls, ","), save
}

func withoutRetired(ctx context.Context, url string, cert []byte) string {
	urls := strings.Fields(strings.ReplaceAll(url, ",", " "))
	service, err := client.New(client.Options{URL: url, ServiceCert: cert})
	if err != nil || len(urls) < 2 {
		return url // the command reports an error
	}
	defer service.Close()
	for i := range urls {
		urls[i] = strings.TrimRight(urls[i], "/")
	}
	return strings.Join(seeds.WithoutRetired(ctx, service, urls), ",")
}

// CurrentURL is the function of that name for these flags. With VerifyEvidence it sends nothing.
func (s *ServiceFlags) CurrentURL(ctx context.Context, cert []byte) string {
	if s.cmd == nil || s.VerifyEvidence != nil {
		return s.URL
	}
	if !s.DefersSave {
		return CurrentURL(ctx, s.cmd, s.URL, cert)
	}
	var url string
	url, s.saveURLs = learnURL(ctx, s.cmd, s.URL, cert)
	return url
}

// SaveURLs keeps the addresses that were last learnt with DefersSave.
func (s *ServiceFlags) SaveURLs() {
	if s.saveURLs != nil {
		s.saveURLs()
	}
}
