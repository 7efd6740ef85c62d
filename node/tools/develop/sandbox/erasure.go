package sandbox

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"concordat/js-apps/bundle"
)

// erasureUse matches concordat.erasure, also in brackets or destructured.
var erasureUse = regexp.MustCompile(
	`concordat\s*(\??\.\s*|\[["'])erasure\b|\berasure\b[^{}]*\}\s*=\s*(globalThis\.)?concordat\b`)

// usesErasure reports whether an app, which may be nil, names concordat.erasure, or has an
// erasable column.
func usesErasure(b *bundle.Bundle) bool {
	if b == nil {
		return false
	}
	for _, m := range b.Modules {
		if strings.Contains(m.Module, ".erasable(") { // a column of the app library
			return true
		}
		// The expression would be slow on each large module.
		if strings.Contains(m.Module, "erasure") && erasureUse.MatchString(m.Module) {
			return true
		}
	}
	return false
}

// provideErasure switches erasure on if the options ask for that, and waits until nodes can seal.
func (s *Sandbox) provideErasure(ctx context.Context, b *bundle.Bundle) error {
	if !s.opts.Erasure && !(s.opts.DetectErasure && usesErasure(b)) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, nodeStartTimeout(s.opts.Enclave))
	defer cancel()
	return s.EnableErasure(ctx)
}

// EnableErasure passes set_erasure unless it is in force, and waits until each live node can seal.
func (s *Sandbox) EnableErasure(ctx context.Context) error {
	via, err := s.FirstLiveNode()
	if err != nil {
		return err
	}
	c, err := s.ClientAt(via)
	if err != nil {
		return err
	}
	defer c.Close()
	status, err := c.LocalKeyring(ctx)
	if err == nil && !status.Enabled {
		s.opts.Progress("the app has erasable data: members vote for set_erasure")
		err = s.PassProposal(ctx, via, Action{"set_erasure", map[string]any{}})
	}
	for _, n := range s.nodes {
		if err == nil && n.Alive() {
			err = s.awaitKeyring(ctx, n)
		}
	}
	if err != nil {
		return fmt.Errorf("switching erasure on: %w", err)
	}
	return nil
}

func (s *Sandbox) awaitKeyring(ctx context.Context, n *Node) error {
	c, err := s.ClientAt(n)
	if err != nil {
		return err
	}
	defer c.Close()
	return s.pollUntil(ctx, n, "load the keyring", func() bool {
		status, err := c.LocalKeyring(ctx)
		return err == nil && status.Record != nil && status.Record.Ready &&
			len(status.Nodes) == 1 && status.Nodes[0].Loaded
	})
}
