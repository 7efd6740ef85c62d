// left.go tells a member what a recovery from a backup has not brought back.

package recovery

import (
	"context"

	"concordat/node/client"
	"concordat/node/tools/follow/followerkeys"
	"concordat/node/tools/govern/founding"
)

// ListStepsLeft returns command lines, each with its reason as a comment. It names no new key for
// the follower itself, because the follower's machine may have survived with the key in force.
func (r *approver) ListStepsLeft(ctx context.Context, n *client.Client,
	member string) (steps []string) {
	if len(r.flags.newCode) > 0 {
		steps = append(steps,
			"concordat gov upgrade --vote  # one member: the ledger still lists the former code")
	}
	p := r.flags.backup.activeProfile()
	if r.flags.backup.name == "" || p == nil {
		return steps
	}
	if named, err := n.FollowerKey(ctx, member); err == nil && named.Cert != "" {
		if _, err := followerkeys.FileOf(p.Memory).Load(named.Cert); err != nil {
			steps = append(steps, "concordat gov follower-key  # this folder lacks your follower's key, which it needs once your voting key is offline or has a passphrase")
		}
	}
	if export := founding.ExportCommand("."); export != "" {
		steps = append(steps, export+"  # for your machines that have lost their disks")
	}
	return append(steps,
		"concordat doctor  # once node and follower run: it lists what is left, such as backups")
}
