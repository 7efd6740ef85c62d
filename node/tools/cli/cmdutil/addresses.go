// addresses.go adds what the ledger says to the addresses of a profile.

package cmdutil

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/tools/operate/knownurls"
	"concordat/node/tools/operate/seeds"
)

// filledAnnotation of the flag --url has the value that a profile gave it.
const filledAnnotation = "filled"

func (l commandLine) fillURLs(p *profile.Profile) {
	if !l.given("url") && len(p.URLs) > 0 {
		urls := strings.Join(knownurls.Of(p), ",")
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
	urls, save := knownurls.Learn(ctx, ActiveProfile(c), cert)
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
