// invitation.go writes the proposal with which members let a joining node in.
//
// A node never continues where it stopped: a machine that starts again runs a new node, and the
// service still counts on the old one. So the proposal also removes nodes that ran in the same
// place before. The files that they left name them. Anybody could change these files, so members
// see the effects of the proposal before they vote.

package join

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"os"
	"slices"
	"time"

	"concordat/governance/action"
	"concordat/governance/certs"
	"concordat/ledger/base/dial"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/node/host/outputs"
)

// proposalDoc has the parts of a proposal that are written here.
type proposalDoc struct {
	Actions []proposalAction `json:"actions"`
}

type proposalAction struct {
	Name string     `json:"name"`
	Args actionArgs `json:"args"`
}

type actionArgs struct {
	Node string `json:"node_id"`
	From string `json:"valid_from,omitempty"`
}

// BuildProposal returns the proposal that trusts a node and removes others. The node's certificate
// is valid as long as the service allows, which may be a day. It begins an hour ago, because clocks
// differ.
func BuildProposal(node string, gone []string, now time.Time) ([]byte, error) {
	d := proposalDoc{[]proposalAction{{
		"transition_node_to_trusted", actionArgs{
			node, now.Add(-certs.ClockAllowance).UTC().Format("060102150405Z"),
		},
	}}}
	for _, id := range gone {
		d.Actions = append(d.Actions, proposalAction{"remove_node", actionArgs{Node: id}})
	}
	text, err := json.MarshalIndent(d, "", "  ")
	return append(text, '\n'), err
}

// Invitation is the proposal of one node that asks to join. Members can do without, so what
// fails is for the log alone. A nil one is of a node that writes none.
type Invitation struct {
	Name        string // of the proposal's file, as the operator gave it
	File        string // where that is
	Certificate string // where this node writes its own, and those before it did
	Now         func() time.Time
	Log         *slog.Logger
	// Former are nodes that left their files where this one writes its own.
	Former []string
}

// RecordFormer notes which nodes ran here before, as long as their files tell.
func (i *Invitation) RecordFormer() {
	if i == nil {
		return
	}
	i.Former = ReadFormer(i.Certificate, i.File)
	if err := SaveFormer(i.File, i.Former); err != nil {
		i.Log.Warn("output_files.join_proposal_file: the nodes that ran here before cannot be noted: if this one ends before it has joined, the next proposal does not remove them", "err", err)
	}
}

// Write writes the proposal, for a node at an address.
func (i *Invitation) Write(ctx context.Context, c Config, target, node, address string) {
	if i == nil {
		return
	}
	voting, err := FetchVoters(ctx, c, target)
	if err != nil && ctx.Err() == nil {
		i.Log.Warn("output_files.join_proposal_file: the service does not say who votes, so the proposal removes no node that ran here before", "err", err)
	}
	complete := err == nil
	gone := DeadFormerNodes(ctx, i.Former, voting, address)
	if ctx.Err() != nil {
		return // the members were faster
	}
	text, err := BuildProposal(node, gone, i.Now())
	if err == nil {
		err = outputs.Write(chunk.OS, i.File, text, outputs.ReadableMode)
	}
	if err != nil {
		i.Log.Warn("output_files.join_proposal_file: the proposal to let this node in is not written", "err", err)
		return
	}
	i.Log.Info("the proposal to let this node in is written: hand it to a member, for `concordat gov propose "+i.Name+" --vote`", "removes", gone)
	if complete {
		i.ClearFormer()
	}
}

// ClearFormer removes what RecordFormer noted: from now on the files of this node tell enough.
func (i *Invitation) ClearFormer() {
	if i == nil {
		return
	}
	if err := ClearFormer(i.File); err != nil {
		i.Log.Warn("output_files.join_proposal_file: the note of the nodes that ran here before cannot be removed",
			"err", err)
	}
}

// maxFile is more than a certificate or a proposal made here takes.
const maxFile = 64 << 10

// formerSuffix is the ending of the file that SaveFormer writes beside the proposal.
const formerSuffix = ".former"

// SaveFormer persists the ids of former nodes until ClearFormer. A node overwrites the certificate
// of the one before, and may end before the service knows it and there is a new proposal.
func SaveFormer(proposal string, former []string) error {
	text, err := json.Marshal(former)
	if err != nil || len(former) == 0 {
		return err
	}
	return outputs.Write(chunk.OS, proposal+formerSuffix, text, outputs.ReadableMode)
}

// ClearFormer removes the note, because the service knows this node.
func ClearFormer(proposal string) error {
	if err := os.Remove(proposal + formerSuffix); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// ReadFormer returns the nodes that left these files. The certificate is that of the last one. The
// proposal names those before it, and members may not have voted on it. If there is a note, the
// certificate is that of a node that the service never knew.
func ReadFormer(certificate, proposal string) []string {
	ids := map[string]bool{}
	var before []string
	if json.Unmarshal(readBounded(proposal+formerSuffix), &before) == nil {
		for _, id := range before {
			ids[id] = true
		}
	} else if cert, err := keys.ParseCertPEM(readBounded(certificate)); err == nil {
		ids[keys.CertKeyID(cert)] = true
	}
	p, _ := action.ParseProposal(readBounded(proposal)) // a broken file has no actions
	for _, a := range p.Actions {
		if id, ok := a.Args().Get("node_id").Str(); ok {
			ids[id] = true
		}
	}
	return slices.Sorted(maps.Keys(ids))
}

func readBounded(name string) []byte {
	f, err := chunk.OS.Open(name)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }() // only read
	b, err := io.ReadAll(io.NewSectionReader(f, 0, maxFile))
	if err != nil {
		return nil
	}
	return b
}

// DeadFormerNodes returns the former nodes that the service counts on and that do not run: their
// addresses are free, or belong to this node now.
func DeadFormerNodes(ctx context.Context, former []string, voting map[string]string,
	own string) (list []string) {
	for _, id := range former {
		address, votes := voting[id]
		if votes && (address == own || !isListening(ctx, address)) {
			list = append(list, id)
		}
	}
	return list
}

// dialTimeout bounds the wait for a response of a machine that is gone. TCP repeats a lost first
// packet after one second and after three.
const dialTimeout = 4 * time.Second

func isListening(ctx context.Context, address string) bool {
	c, err := dial.Dialer{Timeout: dialTimeout}.DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	_ = c.Close()
	return true
}
