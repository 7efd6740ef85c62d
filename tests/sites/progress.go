package sites

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"concordat/ledger"
	"concordat/node/tools/develop/load"
	"concordat/node/tools/follow/memdir"
)

// get asks the organisation's node, from its own site.
func (o *Org) get(path string) (*load.Response, error) {
	c, err := o.Connect(Dave)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if _, err := fmt.Fprintf(c, "GET %s HTTP/1.1\r\nhost: site\r\n\r\n", path); err != nil {
		return nil, err
	}
	return c.ReadResponse()
}

// Roles returns the organisation whose node is the primary, and the others.
func (s *Service) Roles() (primary *Org, backups []*Org, err error) {
	for i, o := range s.Orgs {
		r, err := o.get("/node/primary")
		if err != nil {
			return nil, nil, err
		}
		if r.Status == http.StatusOK {
			return o, slices.Delete(slices.Clone(s.Orgs), i, i+1), nil
		}
	}
	return nil, nil, errors.New("no node is the primary")
}

func (o *Org) committed() (ledger.Seqno, error) {
	id, err := o.commitPoint()
	return id.Seqno, err
}

func (o *Org) commitPoint() (id ledger.TxID, err error) {
	r, err := o.get("/node/commit")
	if err != nil {
		return id, err
	}
	var commit struct {
		ID string `json:"transaction_id"`
	}
	if err := json.Unmarshal(r.Body, &commit); err != nil {
		return id, err
	}
	return ledger.ParseTxID(commit.ID)
}

// checkReplicated fails unless all nodes have committed the same.
func (s *Service) checkReplicated() error {
	var seqnos []ledger.Seqno
	for _, o := range s.Orgs {
		seqno, err := o.committed()
		if err != nil {
			return err
		}
		seqnos = append(seqnos, seqno)
	}
	if slices.Min(seqnos) != slices.Max(seqnos) {
		return fmt.Errorf("the nodes have committed %v", seqnos)
	}
	return nil
}

// checkFollowed fails unless all nodes and followers have this transaction.
func (s *Service) checkFollowed(seqno ledger.Seqno) error {
	for _, o := range s.Orgs {
		if has, err := o.committed(); err != nil || has < seqno {
			return errors.Join(err, fmt.Errorf("the node of %s is at %d of %d", o.name, has, seqno))
		}
		status, err := memdir.In(filepath.Join(o.dir, "follower")).Status()
		if err != nil {
			return err
		}
		if has, err := ledger.ParseTxID(status.Verified); err != nil || has.Seqno < seqno {
			return fmt.Errorf("the follower of %s is at %q of %d", o.name, status.Verified, seqno)
		}
	}
	return nil
}

// checkSnapshots fails unless all nodes have a committed snapshot after this transaction.
func (s *Service) checkSnapshots(after ledger.Seqno) error {
	isNew := func(path string) bool {
		var seqno ledger.Seqno
		_, err := fmt.Sscanf(filepath.Base(path), "snapshot_%d_", &seqno)
		return err == nil && seqno > after
	}
	for _, o := range s.Orgs {
		paths, _ := filepath.Glob(filepath.Join(o.dir, "node", "snapshots", "*.committed"))
		if !slices.ContainsFunc(paths, isNew) {
			return fmt.Errorf("the node of %s has no snapshot after %d, but %q", o.name, after, paths)
		}
	}
	return nil
}

// NodePID returns the process id of the organisation's node.
func (o *Org) NodePID() (int, error) {
	text, err := os.ReadFile(filepath.Join(o.dir, "node", "node.pid"))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(text)))
}

// ledgerBytes returns the size of the node's ledger. It fails if a file is renamed meanwhile.
func (o *Org) ledgerBytes() (total int64, err error) {
	files, err := os.ReadDir(filepath.Join(o.dir, "node", "ledger"))
	for _, f := range files {
		info, err := f.Info()
		if err != nil {
			return 0, err
		}
		total += info.Size()
	}
	return total, err
}
