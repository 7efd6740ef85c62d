package witness

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/merkle"
)

// MaxCheckpoints bounds the checkpoints that a root has with it.
const MaxCheckpoints = 16

// Checkpoint is how far a service had come, by its own word. An organisation keeps one for each
// service that it knows to be ahead of its root. A checkpoint makes nothing trusted: it is only
// ever a reason to refuse a service that lacks it.
type Checkpoint struct {
	Service string        // id of its key
	Began   ledger.Seqno  // its first transaction
	ID      ledger.TxID   // its newest one
	Tree    ledger.Digest // the Merkle root over the ledger up to ID, and with it
	// Voted: the member helped to open the service, and the follower has not seen it open.
	Voted bool
}

// String says what the checkpoint shows.
func (c Checkpoint) String() string {
	if c.Voted {
		return fmt.Sprintf("service %.8s got the member's help to open at %s", c.Service, c.ID)
	}
	return fmt.Sprintf("service %.8s was open and had committed %s", c.Service, c.ID)
}

// On reports whether a ledger has the checkpoint.
func (c Checkpoint) On(edges merkle.Edges) (bool, error) {
	e, err := edges.At(c.ID.Seqno)
	return err == nil && e.Root() == c.Tree, err
}

// IsValid reports whether the parts of the checkpoint fit each other.
func (c Checkpoint) IsValid() bool {
	_, ok := parseDigest(c.Service)
	return ok && c.ID.View > 0 && 0 < c.Began && c.Began <= c.ID.Seqno
}

func parseDigest(text string) (d ledger.Digest, ok bool) {
	b, _ := hex.DecodeString(text) // the comparison finds what is wrong
	copy(d[:], b)
	return d, d.Hex() == text
}

// MergeCheckpoints returns a new list with the newest checkpoint of each service. A full list takes
// no further service, so that made-up services cannot push out a real one.
func MergeCheckpoints(list []Checkpoint, more ...Checkpoint) []Checkpoint {
	list = slices.Clone(list)
	for _, c := range more {
		i := slices.IndexFunc(list, func(old Checkpoint) bool { return old.Service == c.Service })
		switch {
		case i < 0 && len(list) < MaxCheckpoints:
			list = append(list, c)
		case i >= 0 && !c.Voted && (list[i].Voted || c.ID.Seqno > list[i].ID.Seqno):
			list[i] = c
		}
	}
	return list
}

// checkpointFile is a Checkpoint as JSON.
type checkpointFile struct {
	Began   ledger.Seqno `json:"began"`
	Service string       `json:"service"`
	ID      string       `json:"transaction_id"`
	Tree    string       `json:"tree"`
	Voted   bool         `json:"voted,omitempty"`
}

// ParseCheckpoint reads the file of a checkpoint.
func ParseCheckpoint(text []byte) (*Checkpoint, error) { return parseFile[Checkpoint](text) }

// Marshal returns the content of a checkpoint's file.
func (c Checkpoint) Marshal() []byte { return encodeFile(c) }

// MarshalJSON implements json.Marshaler.
func (c Checkpoint) MarshalJSON() ([]byte, error) {
	return json.Marshal(checkpointFile{c.Began, c.Service, c.ID.String(), c.Tree.Hex(), c.Voted})
}

// UnmarshalJSON implements json.Unmarshaler, with all checks.
func (c *Checkpoint) UnmarshalJSON(text []byte) error {
	var f checkpointFile
	if err := json.Unmarshal(text, &f); err != nil {
		return err
	}
	id, err := ledger.ParseTxID(f.ID)
	tree, ok := parseDigest(f.Tree)
	read := Checkpoint{f.Service, f.Began, id, tree, f.Voted}
	if err != nil || !ok || !read.IsValid() {
		return invalidError("a checkpoint lacks its service, its transactions or its tree")
	}
	*c = read
	return nil
}

// checkpointSection is the part of a root's file that has its checkpoints.
type checkpointSection struct {
	Checkpoints []Checkpoint `json:"checkpoints"`
	Member      *Seal        `json:"member,omitempty"`
}

// Checkpoints returns what the root's organisation knows to be ahead of it.
func (r *Root) Checkpoints() []Checkpoint {
	if r.file.Unverified == nil {
		return nil
	}
	return r.file.Unverified.Checkpoints
}

// WithCheckpoints returns the root with these checkpoints, in place of those that it had. The
// member's signature over them stays if they are the same.
func (r *Root) WithCheckpoints(list []Checkpoint) *Root {
	if slices.Equal(list, r.Checkpoints()) {
		return r
	}
	with := *r
	if with.file.Unverified = nil; len(list) > 0 {
		with.file.Unverified = &checkpointSection{Checkpoints: list}
	}
	return &with
}

// CheckpointsToSign returns the payload of the member's message about the checkpoints. It is nil if
// there are none, or if they are signed.
func (r *Root) CheckpointsToSign() []byte {
	if u := r.file.Unverified; u != nil && u.Member == nil {
		return u.signedPayload()
	}
	return nil
}

// WithCheckpointsSignature returns the root with a member's signature over CheckpointsToSign.
func (r *Root) WithCheckpointsSignature(s *Seal) (*Root, error) {
	f := r.file
	f.Unverified = &checkpointSection{r.Checkpoints(), s}
	return f.verify()
}

func (u *checkpointSection) signedPayload() []byte {
	text, _ := json.Marshal(u.Checkpoints) // texts and numbers cannot fail
	return fmt.Appendf(nil, `{"checkpoints":"%x"}`, sha256.Sum256(text))
}

func (r *Root) verifyCheckpoints() (err error) {
	switch u := r.file.Unverified; {
	case u == nil:
	case len(u.Checkpoints) > MaxCheckpoints:
		err = invalidError("it has more than %d checkpoints", MaxCheckpoints)
	case u.Member != nil:
		_, _, err = u.Member.verifyObservation(cose.TypeCheckpoints, u.signedPayload())
	}
	return err
}
