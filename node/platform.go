// platform.go closes a node against its host, which writes its arguments and its configuration, and
// may run scripts of its own in it.

package node

import (
	"errors"

	"concordat/node/attest/virtual"
	"concordat/node/cluster/recovery"
)

var errObserve = errors.New("only a node on the virtual platform reports its requests: run this one with `concordat node`")

// checkHostLimits refuses what only the virtual platform allows. Every other provider of evidence
// counts as a real platform.
func (o *Options) checkHostLimits() error {
	if _, isVirtual := o.Platform.(*virtual.Provider); isVirtual {
		return nil
	}
	if o.Observe != nil {
		return errObserve
	}
	return o.configDir().Confine(o.Config)
}

// detachPlatform derives the sealing keys that the configuration needs, and drops the node's means
// to get further keys or evidence. The identity must be made before, and no script has run yet.
func (o *Options) detachPlatform() error {
	o.Platform = nil
	o.detachSealer()
	if o.CloseEvidence == nil {
		return nil
	}
	return o.CloseEvidence()
}

func (o *Options) detachSealer() {
	sealer := o.Sealer
	o.Sealer = nil
	if !o.Config.UsesSealing() {
		return
	}
	var boxes [][]byte
	if dir := o.previousSealedDir(); dir != "" {
		boxes = (&recovery.Vault{Dir: dir}).Boxes()
	}
	o.Sealer = sealer.Detach(boxes)
}

// previousSealedDir returns the folder from which a recovery takes sealed secrets, "" for none.
func (o *Options) previousSealedDir() string {
	if o.isAuto() {
		return o.resolvePath(o.Config.Output.Sealed)
	}
	return o.resolvePath(o.Config.Command.Recover.PreviousSealed)
}
