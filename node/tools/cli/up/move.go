package up

import (
	"context"

	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/move"
)

// prepareNode carries out a move that members have accepted. Whatever fails, the node still starts.
func (s *Site) prepareNode(ctx context.Context) {
	var urls []string
	var cert []byte
	if p, _ := profile.ReadFolder(s.dir); p != nil { // Open has reported a bad one
		urls = cmdutil.KnownURLs(p)
		cert, _ = cmdutil.ReadServiceCert(p.ServiceCert) // the node has one too
	}
	note, err := move.Folder(s.dir).Prepare(ctx, urls, cert)
	if err != nil {
		s.say("the node starts with the addresses that it has: %v", err)
	} else if note != "" {
		s.say("%s", note)
	}
}
