package follow

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/reader"
	"concordat/ledger/receipt"
	"concordat/node/client"
	"concordat/node/tools/backup"
)

// Source provides the entries of a ledger. It is not trusted. Several goroutines use it at once.
type Source interface {
	fmt.Stringer
	// Claim returns what the source says about its ledger.
	Claim(ctx context.Context) (Claim, error)
	// Entries returns committed entries from a seqno on, back to back, or none if it does not have
	// that one yet. They are about a megabyte, or one entry of at most maxEntry bytes.
	Entries(ctx context.Context, from ledger.Seqno, maxEntry int) ([]byte, error)
}

// Claim is what a source says about its ledger.
type Claim struct {
	Commit ledger.TxID // its newest committed signature
	// Service is the certificate of its service, and Began the first transaction of that service.
	// Both are zero if the source does not tell.
	Service []byte
	Began   ledger.TxID
	Open    bool // that service is open; false if the source does not tell
}

// Node is a node's interface with the operator feature LedgerChunkRead.
type Node struct {
	url  string
	conn atomic.Pointer[nodeConn]
}

// nodeConn has the connections to a node of one service.
type nodeConn struct {
	backup.Remote
	service   []byte
	openClaim atomic.Pointer[Claim] // nil until the node said that its service is open
}

// NewNode returns the node at an address, which is expected to be of a service.
func NewNode(url string, serviceCert []byte) (*Node, error) {
	n := &Node{url: url}
	return n, n.connectToService(serviceCert)
}

// connectToService makes a client for the nodes of a service. It ignores the dates in their
// certificates: the ledger proves itself, also if this machine's clock is wrong.
func (n *Node) connectToService(service []byte) error {
	c, err := client.New(client.Options{
		URL: n.url, ServiceCert: service, Expired: true, MaxAnswer: backup.MaxAnswer,
	})
	if err != nil {
		return err
	}
	conn := &nodeConn{Remote: backup.Remote{Client: c}, service: service}
	if old := n.conn.Swap(conn); old != nil {
		old.Client.Close()
	}
	return nil
}

func (n *Node) String() string { return n.url }

// Close ends idle connections.
func (n *Node) Close() { n.conn.Load().Client.Close() }

// Claim implements Source. A node of another service is asked which one that is, because a
// recovered service has a new certificate. Only its ledger can show whether it may be followed.
func (n *Node) Claim(ctx context.Context) (Claim, error) {
	c, err := n.conn.Load().fetchClaim(ctx)
	if !errors.As(err, new(x509.UnknownAuthorityError)) {
		return c, err
	}
	service, err := client.ServiceOf(ctx, n.url)
	if err == nil {
		err = n.connectToService(service)
	}
	if err != nil {
		return Claim{}, fmt.Errorf("it is no node of the service: %w", err)
	}
	return n.conn.Load().fetchClaim(ctx)
}

func (l *nodeConn) fetchClaim(ctx context.Context) (Claim, error) {
	commit, err := l.Committed(ctx)
	if err != nil {
		return Claim{}, err
	}
	if c := l.openClaim.Load(); c != nil {
		return Claim{Commit: commit, Service: l.service, Began: c.Began, Open: true}, nil
	}
	var network struct {
		Began  string               `json:"current_service_create_txid"`
		Cert   string               `json:"service_certificate"`
		Status tables.ServiceStatus `json:"service_status"`
	}
	if err := l.Client.GetJSON(ctx, "/node/network", &network); err != nil {
		return Claim{}, err
	}
	c := Claim{Commit: commit, Service: l.service}
	// a node that joins a recovery shows the old service until it has read the whole ledger
	if keyID([]byte(network.Cert)) == keyID(l.service) {
		c.Began, _ = ledger.ParseTxID(network.Began) // old releases of CCF do not tell
		c.Open = network.Status == tables.ServiceOpen
	}
	if c.Open {
		l.openClaim.Store(&c)
	}
	return c, nil
}

// Entries implements Source.
func (n *Node) Entries(ctx context.Context, from ledger.Seqno, maxEntry int) ([]byte, error) {
	return n.conn.Load().Entries(ctx, from, maxEntry)
}

// Folder is a ledger in folders of this machine, to which a node may still write.
type Folder struct {
	Dirs []string // as for chunk.OpenDir
	// Uncommitted also reads the files that are not committed. A running service may still take
	// back what is signed there.
	Uncommitted bool

	mu struct {
		sync.Mutex
		window *fileWindow // that was read last
		listed time.Time
	}
}

const (
	// listInterval is the least time between two looks for new files of a Folder.
	listInterval = 500 * time.Millisecond
	// folderResponseBytes is the size of an answer of a Folder.
	folderResponseBytes = 1 << 20
)

func (f *Folder) String() string { return strings.Join(f.Dirs, ",") }

func (f *Folder) ledgerDirs() ledgerDirs { return ledgerDirs{f.Dirs, !f.Uncommitted} }

// windowAt returns files from a seqno on. It reads the folders again unless they were known to have
// it, or did not have it a moment ago.
func (f *Folder) windowAt(seqno ledger.Seqno) (*fileWindow, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if w := f.mu.window; w != nil && seqno >= w.from &&
		(seqno <= w.Last() || !w.more && time.Since(f.mu.listed) < listInterval) {
		return w, nil
	}
	w, err := f.ledgerDirs().windowAt(seqno)
	if err == nil {
		f.mu.window, f.mu.listed = w, time.Now()
	}
	return w, err
}

// invalidateWindow makes the next call list the files again, because they may have been renamed or
// mended.
func (f *Folder) invalidateWindow(err error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.window = nil
	return err
}

// Claim implements Source.
func (f *Folder) Claim(context.Context) (Claim, error) {
	d, err := f.ledgerDirs().openTail()
	if err != nil {
		return Claim{}, err
	}
	for seqno := d.Last(); seqno >= max(d.First(), 1); seqno-- {
		e, err := d.Parse(seqno)
		if err != nil {
			return Claim{}, err
		}
		if receipt.IsSignature(e.Public.Writes) {
			return Claim{Commit: e.ID()}, nil
		}
	}
	return Claim{}, nil
}

// errResponseFull ends a walk early.
var errResponseFull = errors.New("enough")

// Entries implements Source.
func (f *Folder) Entries(ctx context.Context, from ledger.Seqno, _ int) (run []byte, err error) {
	w, err := f.windowAt(from)
	if err == nil {
		err = w.checkNoGap(from)
	}
	if err != nil {
		return nil, f.invalidateWindow(err)
	}
	err = reader.Folder(w.Dir, from)(ctx, func(it chunk.Item) error {
		if run = append(run, it.Raw...); len(run) >= folderResponseBytes {
			return errResponseFull
		}
		return nil
	})
	if len(run) == 0 && err != nil { // else the next call meets the error again
		return nil, f.invalidateWindow(err)
	}
	return run, nil
}
