package supervise

import (
	"context"

	"concordat/node/client/credential"
	"concordat/node/client/profile"
	"concordat/node/tools/govern/move"
	"concordat/node/tools/operate/knownurls"
)

// prepareNode carries out a move that members have accepted. Whatever fails, the node still starts.
// It is the node's child.prepare.
func (s *Site) prepareNode(ctx context.Context) func(context.Context) bool {
	var urls []string
	var cert []byte
	if p, _ := profile.ReadFolder(s.dir); p != nil { // Open has reported a bad one
		urls = knownurls.Of(p)
		cert, _ = credential.Reader{}.ReadCert(p.ServiceCert) // the node has one too
	}
	outcome, err := move.Folder(s.dir).Prepare(ctx, urls, cert)
	if err != nil {
		s.say("the node starts with the addresses that it has: %v", err)
		return nil
	}
	if outcome.Note != "" {
		s.say("%s", outcome.Note)
	}
	if outcome.Trial == nil {
		return nil
	}
	return func(ctx context.Context) bool { return s.awaitTrial(ctx, outcome.Trial) }
}

// awaitTrial reports whether a trial has given the node the other address.
func (s *Site) awaitTrial(ctx context.Context, trial *move.Trial) bool {
	note, err := trial.Await(ctx)
	if err != nil {
		s.say("the node keeps the addresses that it has: %v", err)
	} else if note != "" {
		s.say("%s", note)
	}
	return err == nil && note != ""
}
