package cluster

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"concordat/consensus/channel"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
	"concordat/node/storage/snapshots"
)

// peerServer handles the requests of other nodes.
type peerServer struct{ *Cluster }

func (s peerServer) streamHandlers() map[peer.Kind]peer.Handler {
	return map[peer.Kind]peer.Handler{
		peer.KindDescriptor: s.handleDescriptor, peer.KindEntries: s.handleEntries,
		peer.KindProgress:  s.handleProgress,
		peer.KindSnapshots: s.handleSnapshotList, peer.KindSnapshot: s.handleSnapshot,
		peer.KindCosign: s.handleCosign, peer.KindMLDSASeed: s.handleMLDSASeed,
		peer.KindOrigin:       s.handleOrigin,
		peer.KindFreeSpace:    s.handleFreeSpace,
		peer.KindLedgerReport: s.handleLedgerReport, peer.KindTokenKeys: s.handleTokenKeys,
		peer.KindModel: s.handleModel, peer.KindHasModel: s.handleHasModel,
		peer.KindStorage:       s.handleStorage,
		peer.KindReadiness:     s.handleReadiness,
		peer.KindClock:         s.handleClock,
		peer.KindSuccessorUsed: s.handleSuccessorUsed,
		peer.KindKeyringStatus: s.handleKeyringStatus, peer.KindKeyring: s.handleKeyring,
	}
}

// writeResponse sends a response, or returns err if there is none.
func writeResponse(w peer.ResponseWriter, response []byte, err error) error {
	if err == nil {
		_, err = w.Write(response)
	}
	return err
}

// errNoLedger is the response to nodes that ask before this one has a ledger.
var errNoLedger = errors.New("this node is joining and has no ledger to read yet: ask another one")

func (s peerServer) handleDescriptor(_ context.Context, _ *channel.Remote, _ peer.Level, _ []byte,
	w peer.ResponseWriter) error {
	r := s.cfg.Ledger()
	if r == nil {
		return errNoLedger
	}
	d, ok := r.Descriptor()
	if !ok {
		return errNoLedger
	}
	return writeResponse(w, d.Marshal(), nil)
}

// pieceBytes is the size of the pieces in which the ledger and snapshots are read and sent. A bad
// link carries one in five seconds, and a broken connection loses less than one.
const pieceBytes = 256 << 10

func (s peerServer) handleEntries(ctx context.Context, _ *channel.Remote, _ peer.Level, req []byte,
	w peer.ResponseWriter) error {
	r := s.cfg.Ledger()
	if r == nil {
		return errNoLedger
	}
	enough := ^uint64(0)
	switch len(req) {
	case 16:
	case 24:
		enough = binary.LittleEndian.Uint64(req[16:])
	default:
		return errors.New("a request for entries is a first and a last seqno, and perhaps a number of bytes")
	}
	first, last := binary.LittleEndian.Uint64(req), binary.LittleEndian.Uint64(req[8:])
	if first == 0 || first > last {
		return fmt.Errorf("there are no entries from %d to %d", first, last)
	}
	for sent := uint64(0); first <= last && sent < enough && ctx.Err() == nil; {
		piece, next, err := r.ReadRange(first, last, int(min(pieceBytes, enough-sent)))
		if errors.Is(err, chunk.ErrNotFound) && sent > 0 && len(req) == 24 {
			return nil // the caller takes any part, and asks other nodes for the rest
		}
		if err != nil {
			return err
		}
		if _, err := w.Write(piece); err != nil {
			return err
		}
		first, sent = next, sent+uint64(len(piece))
	}
	return ctx.Err()
}

// SnapshotList is a node's response about its newest snapshots.
type SnapshotList struct {
	Begins    ledger.Seqno   `json:"begins"` // the first entry it can read
	Snapshots []SnapshotInfo `json:"snapshots"`
}

// SnapshotInfo is one snapshot of a SnapshotList.
type SnapshotInfo struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	// Earlier means that an earlier service made it, before a recovery.
	Earlier bool `json:"earlier,omitempty"`
}

// maxOffered is how many snapshots a node offers. An older one helps a node that cannot use the
// newest.
const maxOffered = 4

func (s peerServer) handleSnapshotList(_ context.Context, _ *channel.Remote, _ peer.Level,
	req []byte,
	w peer.ResponseWriter) error {
	if len(req) != 8 {
		return errors.New("a question for snapshots is a seqno")
	}
	paths, err := snapshots.Find(s.cfg.Files.Snapshots, binary.LittleEndian.Uint64(req))
	if err != nil && len(paths) == 0 {
		s.cfg.Log.Warn("snapshots cannot be offered to another node", "err", err)
		return errors.New("this node cannot read its snapshots")
	}
	response := SnapshotList{Begins: s.firstServed(), Snapshots: []SnapshotInfo{}}
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && len(response.Snapshots) < maxOffered {
			name, _ := snapshot.ParseName(filepath.Base(path)) // Find has parsed it
			response.Snapshots = append(response.Snapshots, SnapshotInfo{
				filepath.Base(path), info.Size(), name.Seqno < s.Members().ServiceStart,
			})
		}
	}
	text, err := json.Marshal(response)
	return writeResponse(w, text, err)
}

func (s peerServer) handleSnapshot(ctx context.Context, _ *channel.Remote, _ peer.Level, req []byte,
	w peer.ResponseWriter) error {
	const maxName = 256
	if len(req) < 8 || len(req) > 8+maxName {
		return errors.New("a request for a snapshot is an offset and a name")
	}
	offset, name := binary.LittleEndian.Uint64(req), string(req[8:])
	file, err := s.openSnapshot(name)
	if err != nil {
		return err
	}
	defer file.Close()
	size := uint64(file.Size)
	buffer := make([]byte, min(pieceBytes, size))
	for offset < size && ctx.Err() == nil {
		piece := buffer[:min(uint64(len(buffer)), size-offset)]
		if _, err := file.ReadAt(piece, int64(offset)); err != nil {
			s.cfg.Log.Warn("a snapshot cannot be read for another node", "file", name, "err", err)
			return errors.New("this node cannot read that snapshot")
		}
		if _, err := w.Write(piece); err != nil {
			return err
		}
		offset += uint64(len(piece))
	}
	return ctx.Err()
}

func (s peerServer) openSnapshot(name string) (file *snapshots.File, err error) {
	err = snapshots.ErrNotFound
	for _, dir := range s.cfg.Files.Snapshots {
		files := snapshots.Files{Dir: dir, Downloads: s.cfg.Files.Downloads}
		if file, err = files.Open(name); !errors.Is(err, snapshots.ErrNotFound) {
			break
		}
	}
	return file, err
}

func (s peerServer) handleProgress(ctx context.Context, from *channel.Remote, _ peer.Level,
	req []byte,
	_ peer.ResponseWriter) error {
	if len(req) != 8 {
		return errors.New("a report of progress is a seqno")
	}
	s.MarkSeen(from.NodeID)
	s.dialPending(ctx, from.NodeID) // first, because members vote when they see the report
	s.progress.Report(membership.Report{
		NodeID: from.NodeID, Seqno: binary.LittleEndian.Uint64(req), At: s.cfg.Now(),
	})
	return nil
}

// handleForward handles a request that another node passed on. It returns the whole answer at once,
// so that such calls can share a connection.
func (s peerServer) handleForward(ctx context.Context, _ *channel.Remote, _ peer.Level,
	req []byte) ([]byte, error) {
	return s.parts.Frontend.Forwarded(ctx, req)
}

func (s peerServer) handleCosign(ctx context.Context, _ *channel.Remote, _ peer.Level, req []byte,
	w peer.ResponseWriter) error {
	response, err := s.cosigner.HandleSignRequest(ctx, req)
	return writeResponse(w, response, err)
}

func (s peerServer) handleOrigin(ctx context.Context, from *channel.Remote, level peer.Level,
	req []byte,
	w peer.ResponseWriter) error {
	return s.parts.Origin(ctx, from, level, req, w)
}

func (s peerServer) handleFreeSpace(_ context.Context, _ *channel.Remote, _ peer.Level, _ []byte,
	w peer.ResponseWriter) error {
	text, err := json.Marshal(s.parts.Disks.Status().Report)
	return writeResponse(w, text, err)
}

func (s peerServer) handleLedgerReport(_ context.Context, _ *channel.Remote, _ peer.Level, _ []byte,
	w peer.ResponseWriter) error {
	text, err := json.Marshal(s.localReport())
	return writeResponse(w, text, err)
}

func (s peerServer) handleTokenKeys(_ context.Context, _ *channel.Remote, _ peer.Level, req []byte,
	_ peer.ResponseWriter) error {
	s.parts.TokenKeys.RequestRefresh(string(req))
	return nil
}

// errTrustUncommitted refuses the seed to a node whose trust is not committed yet. A key that was
// given away cannot be taken back.
var errTrustUncommitted = errors.New(
	"the members' trust in this node is not committed yet: ask again")

// handleMLDSASeed gives the seed of the ML-DSA key to another node. As with the service's own key,
// the trust in that node must be committed, so that no election can undo it.
func (s peerServer) handleMLDSASeed(_ context.Context, from *channel.Remote, _ peer.Level, _ []byte,
	w peer.ResponseWriter) error {
	committed := s.state.Committed() // before Begin, see membership.IsRowCommitted
	tx := s.state.Begin()
	defer tx.Release()
	row, ok, err := tables.Nodes.Get(tx, from.NodeID)
	if err != nil {
		return err
	}
	if !ok || row.Status != tables.NodeTrusted || !membership.IsRowCommitted(tx, from.NodeID,
		committed) {
		return errTrustUncommitted
	}
	if seed := s.cosigner.Seed(); seed != nil {
		_, err = w.Write(seed)
	}
	return err
}
