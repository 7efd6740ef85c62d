// present.go gets the newest entries of a source, and tells whether a node is in a position to know
// which those are.

package backup

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/dial"
	"concordat/ledger/base/retry"
	"concordat/ledger/chunk"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/node/tools/operate/seeds"
)

const (
	// probeTimeout bounds a question to a node that the run can do without.
	probeTimeout = 3 * time.Second
	// electionPolls is how often a node without a primary is asked, electionInterval apart.
	electionPolls    = 20
	electionInterval = 500 * time.Millisecond
)

// appendEntries adds entries of a source to a file, which it makes if it is missing.
func appendEntries(ctx context.Context, from Source, first, last ledger.Seqno, file string) error {
	return appendToFile(file, func(to io.Writer) error {
		if err := from.CopyEntries(ctx, first, last, to); err != nil {
			return sourceError{err}
		}
		return nil
	})
}

// copyTailAfter writes the entries of a tail that follow a seqno to a new file.
func copyTailAfter(from string, after ledger.Seqno, file string) error {
	return appendToFile(file, func(to io.Writer) error {
		return walkTail(from, func(id ledger.TxID, raw []byte) (err error) {
			if id.Seqno > after {
				_, err = to.Write(raw)
			}
			return err
		})
	})
}

func appendToFile(file string, write func(io.Writer) error) error {
	out, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	to := bufio.NewWriter(out)
	err = write(to)
	// A full disk comes first, since it is not the source's fault.
	return cmp.Or(errors.Join(to.Flush(), out.Close()), err)
}

// CopyEntries implements Source.
func (f *Folders) CopyEntries(ctx context.Context, first, last ledger.Seqno, to io.Writer) error {
	const attempts = 3
	errEnough := errors.New("enough")
	err := fs.ErrNotExist
	// a running node removes files that it rolls back or that an archive has
	for i := 0; i < attempts && errors.Is(err, fs.ErrNotExist); i++ {
		var d *chunk.Dir
		if d, err = chunk.OpenDir(f.ledger...); err != nil {
			return err
		}
		err = d.Walk(first, func(it chunk.Item) error {
			if it.Seqno != first || first > last {
				return errEnough
			}
			first++
			_, err := to.Write(it.Raw)
			return cmp.Or(err, ctx.Err())
		})
	}
	switch {
	case first > last:
		return nil
	case err == nil || errors.Is(err, errEnough):
		return fmt.Errorf("entry %d is missing in %s: name the directories that have it too", first,
			f.ledger[0])
	}
	return err
}

// CopyEntries implements Source.
func (r *Remote) CopyEntries(ctx context.Context, first, last ledger.Seqno, to io.Writer) error {
	for first <= last {
		run, err := r.entriesOfEither(ctx, first)
		if err != nil {
			return fmt.Errorf("the node does not send entry %d (%w): upgrade it, or copy from its folders with --ledger", first, err)
		}
		if len(run) == 0 {
			return fmt.Errorf("the node is behind its primary, and lacks entry %d: run the backup again, or name another node", first)
		}
		for ; len(run) > 0 && first <= last; first++ {
			var raw []byte
			if raw, run, err = ledger.Cut(run); err != nil {
				return fmt.Errorf("entry %d: %w", first, err)
			}
			if _, err := to.Write(raw); err != nil {
				return err
			}
		}
	}
	return nil
}

// entriesOfEither is Entries, from the primary if the node has not committed that seqno yet.
func (r *Remote) entriesOfEither(ctx context.Context, from ledger.Seqno) ([]byte, error) {
	run, err := r.Entries(ctx, from, maxEntryBytes)
	if err != nil || len(run) > 0 {
		return run, err
	}
	if primary := r.findPrimary(ctx); primary != nil {
		if run, err := primary.Entries(ctx, from, maxEntryBytes); err == nil {
			return run, nil
		}
	}
	// The node learns of a commit a moment after its primary.
	if err := retry.Sleep(ctx, electionInterval); err != nil {
		return nil, err
	}
	return r.Entries(ctx, from, maxEntryBytes)
}

// maxEntryBytes bounds an entry in memory.
const maxEntryBytes = 1 << 30

// fetchPrimaryID returns "" if the node knows no primary.
func fetchPrimaryID(ctx context.Context, c *client.Client) (string, error) {
	var network nodeapi.Network
	err := c.GetJSON(ctx, nodeapi.NetworkPath, &network)
	return network.Primary, err
}

// findPrimary returns the node's primary, nil if it has none that answers.
func (r *Remote) findPrimary(ctx context.Context) *Remote {
	r.primary.Do(func() {
		ctx, stop := context.WithTimeout(ctx, probeTimeout)
		defer stop()
		id, _ := fetchPrimaryID(ctx, r.Client)
		if id == "" {
			return
		}
		nodes, _ := r.Client.Machines(ctx) // without them the node's own word counts
		i := slices.IndexFunc(nodes, func(n client.NodeInfo) bool { return n.ID == id })
		if i < 0 {
			return
		}
		for _, at := range nodes[i].Interfaces {
			node := &Remote{Client: r.Client.At("https://" + at.Address)}
			if id, err := node.Committed(ctx); err == nil {
				r.primary.node, r.primary.committed = node, id
				return
			}
		}
	})
	return r.primary.node
}

// committedAtPrimary returns how far the primary is, or was when it last answered; zero for none.
func (r *Remote) committedAtPrimary(ctx context.Context) ledger.TxID {
	if primary := r.findPrimary(ctx); primary != nil {
		ctx, stop := context.WithTimeout(ctx, probeTimeout)
		defer stop()
		if id, err := primary.Committed(ctx); err == nil {
			return id
		}
	}
	return r.primary.committed
}

// awaitPresent returns an error unless TailAfter will cover all that is committed now. A node whose
// primary does not answer this machine has to catch up with it, as a linearizable read makes it.
func (r *Remote) awaitPresent(ctx context.Context) error {
	if err := r.checkPrimary(ctx); err != nil || r.findPrimary(ctx) != nil {
		return err
	}
	a, err := r.Client.Do(ctx, http.MethodGet, nodeapi.NetworkPath,
		http.Header{"X-Concordat-Read": {"linearizable"}}, nil)
	if err == nil {
		err = a.Err()
	}
	if err != nil {
		return fmt.Errorf("the node may be behind its primary, which does not answer (%w): name another node with --url", err)
	}
	return nil
}

// checkPrimary returns an error if the node knows no primary, also after the time of an election.
// A node that is cut off or retired has committed all that it has, and still lacks the present.
func (r *Remote) checkPrimary(ctx context.Context) error {
	if r.isRetired(ctx) {
		return errors.New("the node is retired, so its ledger ends there: name a node of the service with --url")
	}
	for range electionPolls {
		if id, err := fetchPrimaryID(ctx, r.Client); err != nil || id != "" {
			return err
		}
		if err := retry.Sleep(ctx, electionInterval); err != nil {
			return err
		}
	}
	return errors.New("the node knows no primary, so the service may have gone on without it: name another node with --url")
}

// isRetired reports whether the node is retired, and no other one has told how far the service is.
func (r *Remote) isRetired(ctx context.Context) bool {
	if !seeds.IsRemoved(ctx, r.Client) {
		return false
	}
	primary := r.findPrimary(ctx)
	return primary == nil || seeds.IsRemoved(ctx, primary.Client)
}

// PreferCurrent returns the addresses of a client, beginning with the first whose node knows a
// primary.
func PreferCurrent(ctx context.Context, o client.Options) string {
	urls := strings.Split(o.URL, ",")
	c, err := client.New(o)
	if err != nil {
		return o.URL
	}
	defer c.Close()
	dial.Await(ctx, urls...)
	for i := 0; i < len(urls) && len(urls) > 1; i++ {
		ctx, stop := context.WithTimeout(ctx, probeTimeout)
		id, _ := fetchPrimaryID(ctx, c.At(strings.TrimSpace(urls[i])))
		stop()
		if id != "" {
			return strings.Join(slices.Concat(urls[i:], urls[:i]), ",")
		}
	}
	return o.URL
}
