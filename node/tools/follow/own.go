// own.go finds the sources that are nodes of the follower's own organisation.

package follow

import (
	"cmp"
	"context"
	"slices"

	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/operate/ownnode"
)

// Organisation is the one that runs a follower. Each field may be "".
type Organisation struct {
	// Dir is its folder, which may have the configuration of its node.
	Dir string
	// Member and Operator are ids. The member's record on the ledger names an operator too.
	Member, Operator string
}

// readOwnSeats returns the interfaces of the organisation's seats in the copy.
func (f *Follower) readOwnSeats(tx *kv.Tx) []ownnode.Interface {
	o := f.opts.Organisation
	row, _, _ := tables.Members.Get(tx, o.Member) // the audit reports a bad row
	recorded := organisation.FromMember(o.Member, row.MemberData).OperatorID
	return ownnode.InLedger(tx, cmp.Or(recorded, o.Operator))
}

// readOwnInterfaces puts those of the configuration first, since the copy may be behind.
func (f *Follower) readOwnInterfaces() (list []ownnode.Interface) {
	if dir := f.opts.Organisation.Dir; dir != "" {
		list = ownnode.InFolder(dir)
	}
	if f.Head() != nil {
		list = append(list, f.readAddresses().own...)
	}
	return list
}

// withShortcut returns a context whose requests reach own nodes where they are bound.
func (f *Follower) withShortcut(ctx context.Context) context.Context {
	if f.opts.Organisation == (Organisation{}) {
		return ctx
	}
	return ownnode.WithShortcut(ctx, f.readOwnInterfaces)
}

func (f *Follower) markOwnSources() {
	own := f.readOwnInterfaces()
	for _, s := range f.listSources() {
		isOwn := ownnode.HasURL(own, s.String())
		s.updateState(f, func(c *sourceplan.Source) { c.IsOwn = isOwn })
	}
}

// logFallback logs when reads go from the own node to those of others, and when they come back.
func (f *Follower) logFallback(next *trackedSource) {
	isOwn := func(s sourceplan.Source) bool { return s.IsOwn }
	state := next.loadState()
	switch {
	case f.readsOthers == !state.IsOwn, state.Fault() != nil:
		return
	case state.IsOwn:
		f.opts.Log.Info("the ledger is read from the own node again", "source", next.String())
	case slices.ContainsFunc(f.loadSourceStates(), isOwn):
		f.opts.Log.Info("the ledger is read from other nodes until the own one has it",
			"source", next.String())
	default:
		return
	}
	f.readsOthers = !state.IsOwn
}
