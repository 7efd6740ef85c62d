//go:build integration

package erasure

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"syscall"
	"testing"

	"concordat/ledger"
	"concordat/node/client"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/fixture/soak"
	"concordat/tests/service"
)

// history has what each note must read as. node/storage/keyrings has many more histories, in
// simulation.
type history struct {
	*drill.Service
	random *rand.Rand
	notes  []note
}

type note struct{ subject, want string }

func TestSeededHistories(t *testing.T) {
	for seed := range soak.Choose[uint64](1, 10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			h := newHistory(t, seed)
			faults := []func(){h.killBackup, h.rollBack, h.rekey, h.cutPower, h.recoverFromBackup}
			for _, i := range h.random.Perm(len(faults)) {
				h.work()
				faults[i]()
				h.check()
			}
		})
	}
}

func newHistory(t *testing.T, seed uint64) *history {
	h := &history{
		Service: drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, "")),
		random:  rand.New(rand.NewPCG(seed, 0)),
	}
	h.Threshold = 1
	h.Adjust = func(config map[string]any) {
		config["snapshots"] = map[string]any{"tx_count": 30}
		service.ConfigObject(config, "consensus")["election_timeout"] = "4s"
	}
	first := h.Found()
	h.grow()
	var metadata any
	fixture.Decode(t, fixture.File(t, "testdata/people/app.json"), &metadata)
	module := service.Args{"name": "people.js", "module": string(fixture.File(t, "testdata/people/src/people.js"))}
	h.Pass(first, drill.Action{Name: "set_erasure", Args: service.Args{}}, drill.Action{
		Name: "set_js_app", Args: service.Args{"bundle": service.Args{"metadata": metadata, "modules": []any{module}}},
	}, h.OpenAction())
	h.check()
	return h
}

func (h *history) clientOf(n *drill.Node) *client.Client {
	c := fixture.Must(n.Client())(h)
	h.Cleanup(c.Close)
	return c
}

// send seals or erases for a subject. The caller runs onCommit if the transaction commits.
func (h *history) send(c *client.Client, subject string, erases bool) (id ledger.TxID,
	onCommit func()) {
	number := len(h.notes)
	method, path, text := "PUT", fmt.Sprintf("%s/notes/%d", subject, number), fmt.Sprint("note ", number)
	h.notes = append(h.notes, note{subject, "unknown"})
	onCommit = func() { h.notes[number].want = text }
	if erases {
		method, path = "DELETE", subject
		onCommit = func() {
			for i, n := range h.notes[:number] {
				if n.subject == subject && n.want != "unknown" {
					h.notes[i].want = "erased"
				}
			}
		}
	}
	a := fixture.Must(c.Do(h.Context(), method, "/app/people/"+path, nil, []byte(text)))(h)
	fixture.Check(h, a.Err())
	return service.NewReply(h, path, a.Status, a.Header, "").TxID(), onCommit
}

func (h *history) commit(c *client.Client, subject string, erases bool) {
	id, onCommit := h.send(c, subject, erases)
	fixture.Check(h, c.WaitCommitted(h.Context(), id))
	onCommit()
}

func (h *history) work() {
	c := h.clientOf(h.Leader())
	for range 12 {
		h.commit(c, fmt.Sprint("subject", h.random.IntN(8)), h.random.IntN(4) == 0)
	}
}

func (h *history) check() {
	committed := h.Leader().Commit()
	for _, node := range h.Live() {
		c := h.clientOf(node)
		waitForKeyring(h, c)
		fixture.Check(h, c.WaitCommitted(h.Context(), committed))
		for i, n := range h.notes {
			fixture.Equal(h, fetchText(h, c, fmt.Sprintf("%s/notes/%d", n.subject, i), nil), n.want, "note", i)
		}
	}
}

// grow adds nodes with empty disks.
func (h *history) grow() {
	for len(h.Live()) < 3 {
		h.Add(h.Leader(), drill.NodeFiles{})
	}
}

func (h *history) replace(dead *drill.Node) {
	h.Pass(h.Leader(), drill.Action{Name: "remove_node", Args: service.Args{"node_id": dead.ID}})
	h.grow()
}

func (h *history) backups() (list []*drill.Node) {
	leader := h.Leader()
	for _, n := range h.Live() {
		if n != leader {
			list = append(list, n)
		}
	}
	return list
}

func (h *history) killBackup() {
	n := h.backups()[h.random.IntN(2)]
	n.Kill()
	h.work()
	h.replace(n)
}

// rollBack kills a primary right after an erasure and a new subject. Each commits only if it was
// signed and sent in that moment.
func (h *history) rollBack() {
	leader, backups := h.Leader(), h.backups()
	c := h.clientOf(leader)
	h.commit(c, "spared", false)
	erasure, onErased := h.send(c, "spared", true)
	for _, n := range backups {
		n.Signal(syscall.SIGSTOP)
	}
	seal, onSealed := h.send(c, "newcomer", false)
	leader.Kill()
	for _, n := range backups {
		n.Signal(syscall.SIGCONT)
	}
	c = h.clientOf(h.Leader())
	for id, onCommit := range map[ledger.TxID]func(){erasure: onErased, seal: onSealed} {
		err := c.WaitCommitted(h.Context(), id)
		if h.Logf("%v: %v", id, err); !errors.Is(err, client.ErrInvalid) {
			fixture.Check(h, err)
			onCommit()
		}
	}
	h.commit(c, "newcomer", false)
	h.replace(leader)
}

func (h *history) rekey() { h.Pass(h.Leader(), drill.Action{Name: "trigger_ledger_rekey"}) }

func (h *history) killAll() {
	for _, n := range h.Live() {
		n.Kill()
	}
}

func (h *history) recoverFrom(dir string) {
	h.Reopen(h.Recover(drill.NodeFiles{
		Ledger: dir + "/ledger", Snapshots: dir + "/snapshots", Keyring: dir + "/keyring",
	}), h.Members...)
	h.grow()
}

func (h *history) cutPower() {
	leader := h.Leader()
	leader.WaitWholeLedger()
	h.killAll()
	h.recoverFrom(leader.Dir)
}

func (h *history) recoverFromBackup() {
	leader := h.Leader()
	leader.WaitWholeLedger()
	h.Pass(leader, drill.Action{Name: "trigger_ledger_chunk"})
	h.rekey() // once this commits, the file before it is complete
	h.killAll()
	h.Backup(leader.Files().Ledger, leader.Files().Snapshots)
	h.recoverFrom(filepath.Join(h.Dir, "restored"))
}
