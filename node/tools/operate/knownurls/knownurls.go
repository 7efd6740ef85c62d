// Package knownurls adds to the addresses of a profile those that its commands and its follower
// have learnt from the ledger.
package knownurls

import (
	"context"
	"strings"

	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/operate/seeds"
)

// Of returns a profile's seeds, with the addresses that were learnt. It asks no node.
func Of(p *profile.Profile) []string {
	return seeds.Read(p.NodesFile(), p.URLs).URLs(readFollowedURLs(p)...)
}

func readFollowedURLs(p *profile.Profile) []string {
	if p.Memory == "" {
		return nil
	}
	status, err := memdir.Of(p.Memory).Status()
	if err != nil {
		return nil
	}
	return status.SeatURLs
}

// Learn is like Of, but first asks the service of a certificate, and leaves retired
// nodes out. save keeps its answer.
func Learn(ctx context.Context, p *profile.Profile, cert []byte) (urls []string, save func()) {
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
