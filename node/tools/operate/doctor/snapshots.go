// snapshots.go finds configurations under which snapshots fill the disk.

package doctor

import (
	"context"

	"concordat/node/host/config"
	"concordat/node/tools/govern/founding"
)

// checkSnapshots also examines the folder's node if no configuration is named, because a stored
// folder may be from before `init` and `join` set a limit.
func checkSnapshots(_ context.Context, m *Machine, c *config.Node, report reportFunc) {
	if c == nil {
		c = m.FolderConfig
	}
	switch {
	case c == nil:
	case c.Cleanup.Snapshots == nil:
		report(Warning, `the node keeps every snapshot, which fills its disk: add "files_cleanup": {"max_snapshots": %d} to its configuration, and restart it`, founding.KeptSnapshots)
	case !c.Cleanup.Enabled():
		report(Warning, "the node keeps every snapshot, which fills its disk: set files_cleanup.interval above 0, and restart it")
	default:
		report(OK, "the node keeps the newest %d", *c.Cleanup.Snapshots)
	}
}
