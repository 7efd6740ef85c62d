package follow

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/governance/followerkey"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/dial"
	"concordat/ledger/base/escape"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/internal/running"
	"concordat/node/tools/follow/jsonfile"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/follow/verified"
)

// exchangeResult is the result of one exchange.
type exchangeResult struct {
	peers  []*memdir.Peer
	alerts []alert.Alert
	ahead  ledger.Seqno // the furthest root of this service
}

// rootExchange publishes the memory's root to other followers, and compares theirs.
type rootExchange struct {
	*Watcher
	published map[string]*witness.Root // by folder
	files     map[string]*peerFile     // of the last exchange, by path or URL
	// rivalSince has since when other services of the ledger show a primary, by their ids.
	rivalSince map[string]time.Time
}

// peerFile is the content of another follower's file: a root, a proof, or an error.
type peerFile struct {
	sum        ledger.Digest
	root       *witness.Root
	proof      *witness.Proof
	err        error
	foundUnder string // the service whose ledger was found to have the root
}

// maxPeers bounds the rows of a status.
const maxPeers = 100

func (x *rootExchange) exchangeRoots(ctx context.Context) {
	own := x.root.Load()
	if own == nil {
		return
	}
	c := &exchangeResult{}
	x.watchRivals(ctx, own, c)
	files := x.collectFiles(ctx, own, c)
	if ctx.Err() != nil {
		return
	}
	trust := x.buildTrust(own, files)
	for _, from := range slices.Sorted(maps.Keys(files)) {
		t, r := trust, files[from]
		if r.proof != nil && filepath.Dir(from) == x.memory.ForksDir() {
			t = trustForProof(trust, r.proof)
		}
		if p := x.compareFile(own, from, r, t); p != nil {
			x.recordPeer(c, p, own, t, from)
		}
	}
	slices.SortStableFunc(c.peers, func(a, b *memdir.Peer) int { return peerRank(a) - peerRank(b) })
	c.peers, x.files = c.peers[:min(len(c.peers), maxPeers)], files
	x.lastExchange.Store(c)
}

// peerRank puts the files of strangers last.
func peerRank(p *memdir.Peer) int {
	if p.Finding == witness.UnknownSigner || p.Finding == memdir.Unreadable {
		return 1
	}
	return 0
}

func (c *exchangeResult) addError(location string, err error) {
	if err != nil {
		c.alerts = append(c.alerts, alert.New(alert.Trouble, location, "roots at %s: %v", location,
			err))
	}
}

// collectFiles publishes the own root, and reads those of all folders and URLs, and the stored
// proofs.
func (x *rootExchange) collectFiles(ctx context.Context, own *witness.Root,
	c *exchangeResult) map[string]*peerFile {
	files := map[string]*peerFile{}
	forks := x.memory.ForksDir()
	if err := x.readFolder(forks, own, files); !errors.Is(err, fs.ErrNotExist) {
		c.addError(forks, err)
	}
	for _, location := range x.opts.Exchanges {
		if u, err := url.Parse(location); err == nil && u.Host != "" {
			name := u.Scheme + "://" + u.Host + u.Path // the rest may be a secret
			text, err := fetchRoot(ctx, location)
			files[name] = x.parseFile(name, text, err)
			c.addError(name, files[name].err)
			continue
		}
		c.addError(location, errors.Join(x.publishRoot(location, own),
			x.readFolder(location, own, files)))
	}
	return files
}

// maxFolderBytes bounds what is read of one folder in each exchange, and so what stays in memory.
const maxFolderBytes = 8 << 20

// readFolder adds the files of others in a folder.
func (x *rootExchange) readFolder(dir string, own *witness.Root, files map[string]*peerFile) error {
	list, err := jsonfile.List(dir, 1)
	left := maxFolderBytes
	for _, file := range list {
		if own.Member != "" && filepath.Dir(file) == filepath.Join(dir, own.Member) {
			continue
		}
		text, errRead := jsonfile.ReadUpTo(file, witness.MaxFile)
		left -= len(text)
		if left < 0 {
			return fmt.Errorf("its files have more than %d bytes: not all are read", maxFolderBytes)
		}
		files[file] = x.parseFile(file, text, errRead)
	}
	return err
}

// publishRoot writes a signed root into the member's own folder below a shared one.
func (x *rootExchange) publishRoot(shared string, own *witness.Root) error {
	if own.Member == "" {
		return nil
	}
	dir := filepath.Join(shared, own.Member)
	if _, err := os.Stat(filepath.Join(dir, memdir.RootFile)); err == nil &&
		x.published[shared] == own {
		return nil
	}
	if _, err := os.Stat(shared); err != nil { // a new one would be shared with no one
		return err
	}
	err := jsonfile.Replace(dir, memdir.RootFile, own.Marshal())
	if err == nil {
		x.published[shared] = own
	}
	return err
}

// parseFile checks a file that was read, unless it is as it was.
func (x *rootExchange) parseFile(from string, text []byte, err error) *peerFile {
	if err != nil {
		return &peerFile{err: err}
	}
	sum := sha256.Sum256(text)
	if old := x.files[from]; old != nil && old.sum == sum {
		return old
	}
	r := &peerFile{sum: sum}
	if strings.HasPrefix(filepath.Base(from), memdir.ForkPrefix) {
		r.proof, r.err = witness.ParseProof(text)
	} else {
		r.root, r.err = witness.Parse(text)
	}
	return r
}

// rootClient follows no redirection, so that another organisation cannot point this follower at
// addresses in its own network.
var rootClient = &http.Client{
	Transport:     dial.NewTransport(),
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// fetchRoot reads a root over HTTP.
func fetchRoot(ctx context.Context, address string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, running.ContactTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, errors.New("it is no address")
	}
	resp, err := rootClient.Do(req)
	if err != nil {
		return nil, cmp.Or(errors.Unwrap(err), err) // without the address
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("it answered %d", resp.StatusCode)
	}
	return io.ReadAll(io.LimitReader(resp.Body, witness.MaxFile+1))
}

// buildTrust returns what the verified ledger and the memory say about services, members and
// losses.
func (x *rootExchange) buildTrust(own *witness.Root, files map[string]*peerFile) *witness.Trust {
	t := memdir.NewTrust(own)
	t.Followers = map[string]string{}
	x.follower.State(func(tx *kv.Tx) {
		tables.Members.EachReadable(tx, func(id string, m tables.MemberInfo) {
			if m.Status == tables.MemberActive {
				t.Members = append(t.Members, id)
			}
			if key, ok := followerkey.InForce(tx, id); ok {
				t.Followers[id] = key.ID
			}
		})
		if cert, ok, _ := tables.PreviousIdentity.Get(tx); ok {
			t.Services = append(t.Services, verified.KeyID([]byte(cert)))
		}
	})
	for _, s := range x.follower.view.Load().Services {
		t.Services = append(t.Services, s.KeyID)
	}
	for _, r := range files {
		if r.root != nil {
			t.Losses = append(t.Losses, r.root.Losses()...)
		}
	}
	return t
}

// trustForProof returns the trust with which the follower found a proof that it stored. Members and
// services change, above all after a fork, and the proof holds all the same.
func trustForProof(now *witness.Trust, p *witness.Proof) *witness.Trust {
	t := *now
	t.Services, t.Members, t.Followers = slices.Clip(t.Services), slices.Clip(t.Members), nil
	if !slices.Contains(t.Services, p.Short.Service) { // one of the two was known
		t.Services = append(t.Services, p.Long.Service)
	}
	for _, r := range []*witness.Root{p.Short, p.Long} {
		switch {
		case t.Knows(r):
		case r.Member != "":
			t.Members = append(t.Members, r.Member)
		default:
			t.Services = append(t.Services, r.Service)
		}
	}
	return &t
}

// compareFile returns what a file shows, nil if the copy cannot tell just now.
func (x *rootExchange) compareFile(own *witness.Root, from string, r *peerFile,
	t *witness.Trust) *memdir.Peer {
	p := &memdir.Peer{}
	switch {
	case r.err != nil:
		p.Finding, p.Text = memdir.Unreadable, escape.Line(fmt.Sprintf("%.200v", r.err))
	case r.proof != nil:
		p.ApplyProof(r.proof, t)
	case t.Knows(r.root) && x.isInCopy(r, own):
		p = memdir.AgreeingPeer(r.root)
	default:
		var err error
		p, err = memdir.CompareRoots(own, r.root, x.copyEdges(), t)
		if err != nil {
			return nil
		}
	}
	p.From = escape.Line(from)
	return p
}

// isInCopy reports whether a root is in the copy. That takes one read, where a proof takes many.
func (x *rootExchange) isInCopy(r *peerFile, own *witness.Root) bool {
	if r.foundUnder != own.Service {
		if on, _ := r.root.On(x.copyEdges()); on { // Confront meets the error again
			r.foundUnder = own.Service
		}
	}
	return r.foundUnder == own.Service
}

// recordPeer adds a peer to the result, and stores the proof of a fork.
func (x *rootExchange) recordPeer(c *exchangeResult, p *memdir.Peer, own *witness.Root,
	t *witness.Trust,
	from string) {
	c.ahead = max(c.ahead, p.Seqno)
	if p.ForkProof == nil {
		kind := alert.OtherRoot
		if p.Loss != nil && slices.Contains(p.Loss.Services(), own.Service) {
			kind = alert.TurnedBack // others gave up what this follower has
		}
		member := ""
		if slices.Contains(t.Members, p.Member) { // strangers can sign as many others
			member = p.Member
		}
		c.peers = append(c.peers, p)
		if p.RaisesAlert {
			c.alerts = append(c.alerts, alert.New(kind, member, "%s: %s", p.From, p.Text))
		}
		return
	}
	name, dirs := proofName(p.ForkProof, t), []string{x.memory.ForksDir()}
	if filepath.Dir(from) == dirs[0] {
		name = filepath.Base(from)
	}
	for shared := range x.published {
		dirs = append(dirs, filepath.Join(shared, own.Member))
	}
	p.Proof = filepath.Join(dirs[0], name)
	for _, dir := range dirs {
		c.addError(dir, writeProof(dir, name, p.ForkProof, t))
	}
	if from != p.Proof {
		c.peers = append(c.peers, p)
	}
	c.alerts = append(c.alerts, alert.New(alert.Fork, name,
		"FORK: %s. The proof is %s: keep it, and tell the other members", p.Text, p.Proof))
}

// proofName returns the name of a proof's file. There is one for each pair of members, so that
// others cannot fill the disk.
func proofName(p *witness.Proof, t *witness.Trust) string {
	pair := []string{"service", "service"}
	for i, r := range []*witness.Root{p.Short, p.Long} {
		if r.Member != "" && slices.Contains(t.Members, r.Member) {
			pair[i] = r.Member[:8]
		}
	}
	slices.Sort(pair)
	return memdir.ForkPrefix + strings.Join(pair, "-") + ".json"
}

// hasForkProof reports whether a file proves a fork.
func hasForkProof(file string, t *witness.Trust) bool {
	p, err := jsonfile.Read(file, witness.ParseProof)
	return err == nil && p.Judge(t).Finding == witness.Fork
}

// writeProof writes a proof, unless the file has one that still holds.
func writeProof(dir, name string, p *witness.Proof, t *witness.Trust) error {
	if hasForkProof(filepath.Join(dir, name), t) {
		return nil
	}
	return jsonfile.Replace(dir, name, p.Marshal())
}
