//go:build integration

package models

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"concordat/node/client"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// commandAs returns a command line for a node, with the flags of a member or user.
func commandAs(s *service.Service, who string, n *sandbox.Node, args ...string) []string {
	args = append(args, "--url", n.URL, "--service-cert", s.File("service_cert.pem"))
	if who == "" {
		return args
	}
	prefix := map[bool]string{true: "--member-", false: "--"}[strings.HasPrefix(who, "member")]
	return append(args, prefix+"cert", s.File(who+"_cert.pem"), prefix+"key", s.File(who+"_privk.pem"))
}

func TestAModelOutlivesItsNodes(t *testing.T) {
	s := service.Start(t, service.Options{Nodes: 3})
	first, second := newModel(t, "risk", "Gather", 1), newModel(t, "risk", "Gather", 2)
	backup := s.Backups()[0]
	expectExit(t, 0, "Accepted", commandAs(s, "member0", backup, "model", "propose", first.path,
		"--vote",
		"--licence", "members, no resale", "--user", s.File("user0_cert.pem"))...)
	expectExit(t, 0, "upload its file", commandAs(s, "", backup, "model", "list")...)
	expectExit(t, 0, "is ready", commandAs(s, "member0", backup, "model", "upload", first.path)...)
	first.expectInference(t, s.Client(backup), "risk", 1)

	// The second version is ready, and its primary dies at once.
	s.Pass(second.voteAction("risk"))
	first.expectInference(t, s.Client(backup), "risk", 1)
	old := s.Leader()
	fixture.Check(t, s.As("member0", old).UploadModel(t.Context(), "risk", second.digest,
		bytes.NewReader(second.bytes), int64(len(second.bytes))))
	s.Kill(old)
	second.expectInference(t, s.Client(s.Leader()), "risk", 2)
	first.expectInference(t, s.Client(s.Leader()), "risk/versions/"+first.digest, 1)

	// A node joins from a snapshot, and then loses a file.
	s.Pass(service.Action{Name: "trigger_snapshot"})
	service.Wait(t, "there is a snapshot", func() bool {
		return len(fixture.Must(filepath.Glob(filepath.Join(s.Leader().Dir, "snapshots", "*.committed")))(t)) > 0
	})
	joiner := s.Replace(old)
	var state struct {
		Seqno uint64 `json:"startup_seqno"`
	}
	if s.Get(joiner, "/node/state", &state); state.Seqno == 0 {
		t.Error("the node did not join from a snapshot")
	}
	second.expectInference(t, s.Client(joiner), "risk", 2)
	file := waitModelFiles(t, joiner.Dir, 2)[0]
	good := fixture.File(t, file)
	fixture.Check(t, os.Truncate(file, 100))
	service.Wait(t, "the file is repaired", func() bool {
		return bytes.Equal(fixture.File(t, file), good)
	})
	expectNoPlaintext(t, filepath.Dir(joiner.Dir))

	s.Pass(service.Action{Name: "remove_model", Args: service.Args{
		"name": "risk", "digest": second.digest,
	}})
	for _, n := range s.Nodes() {
		if name := filepath.Base(waitModelFiles(t, n.Dir, 1)[0]); !strings.HasPrefix(name,
			first.digest) {
			t.Errorf("node %d kept %s", n.Index, name)
		}
		first.expectInference(t, s.Client(n), "risk", 1)
	}
	s.Stop()
	expectExit(t, 0, "model risk changed", "ledger", "show", filepath.Join(backup.Dir, "ledger"),
		"--governance", "--replay")
}

// The only node is replaced by one whose folder of models cannot be written at first.
func TestARetiredNodeStaysUntilItsModelIsCopied(t *testing.T) {
	blocked := t.TempDir()
	folder := filepath.Join(blocked, "models")
	fixture.Check(t, os.WriteFile(folder, nil, 0o600))
	s := service.Start(t, service.Options{Nodes: 1, Adjust: func(node int, config map[string]any) {
		if node > 0 {
			config["models"] = map[string]any{"directory": folder}
		}
	}})
	m, old := newModel(t, "risk", "Gather", 1), s.Leader()
	s.Pass(m.voteAction("risk"))
	expectExit(t, 0, "is ready", commandAs(s, "member0", old, "model", "upload", m.path)...)
	n := s.Replace(old)
	removable := func() bool {
		var list json.RawMessage
		s.Get(n, "/node/network/removable_nodes", &list)
		return bytes.Contains(list, []byte(old.ID))
	}
	s.WaitLogLine(n, "cannot copy the file of a model")
	service.Wait(t, "the retired node has to stay", func() bool {
		if removable() {
			t.Fatal("the only node with the file is removable")
		}
		return len(s.LogLines(n, "have to stay for now")) > 0
	})
	fixture.Check(t, os.Remove(folder))
	service.Wait(t, "the retired node is removable", removable)
	s.Kill(old)
	waitModelFiles(t, blocked, 1)
	m.expectInference(t, s.Client(n), "risk", 1)
}

// midpointReader calls f when the second half of a file is first read.
type midpointReader struct {
	*bytes.Reader
	once sync.Once
	f    func()
}

// ReadAt implements io.ReaderAt.
func (h *midpointReader) ReadAt(p []byte, at int64) (int, error) {
	if at > h.Size()/2 {
		h.once.Do(h.f)
	}
	return h.Reader.ReadAt(p, at)
}

func TestAnUploadOutlivesAnElection(t *testing.T) {
	s := service.Start(t, service.Options{Nodes: 3, MaxBody: "100KB"})
	m := newModel(t, "risk", "Gather", 1)
	s.Pass(m.voteAction("risk"))
	old, backup := s.Leader(), s.Backups()[0]
	file := &midpointReader{Reader: bytes.NewReader(m.bytes), f: func() { s.Kill(old) }}
	fixture.Check(t, s.As("member0", backup).UploadModel(t.Context(), "risk", m.digest, file,
		file.Size()))
	for _, n := range s.Nodes() {
		m.expectInference(t, s.Client(n), "risk", 1)
		waitModelFiles(t, n.Dir, 1)
	}
	expectNoPlaintext(t, old.Dir)
}

// keyReaderModule tries to read the keys of models.
const keyReaderModule = `export function get() {
  return { body: { rows: ccf.kv["ccf.internal.concordat.model_keys"].size } };
}`

func TestWrongFilesAndStrangersAreRefused(t *testing.T) {
	s := service.Start(t, service.Options{Nodes: 1, Users: 2, App: service.WriteApp(t,
		`{"endpoints":{"/keys":{"get":{"js_module":"m.js","js_function":"get","mode":"readonly",
		"forwarding_required":"never","authn_policies":["no_auth"],"openapi":{}}}}}`, keyReaderModule)})
	n := s.Leader()
	m, other := newModel(t, "risk", "Gather", 1), newModel(t, "other", "Gather", 2)
	odd := newModel(t, "odd", "Nonsense", 1)
	owned := m.voteAction("risk")
	owned.Args.(service.Args)["owner"] = service.CertID(t, s.Read("user0_cert.pem"))
	s.Pass(owned, odd.voteAction("odd"))

	expectExit(t, 4, "Nonsense", "model", "propose", odd.path, "--licence", "MIT")
	expectExit(t, 4, "Nonsense", commandAs(s, "member0", n, "model", "upload", odd.path)...)
	expectExit(t, 4, "have not voted", commandAs(s, "member0", n, "model", "upload", other.path)...)
	expectExit(t, 1, "Only active members", commandAs(s, "user1", n, "model", "upload", m.path)...)
	expectExit(t, 2, "--name", "model", "propose", m.path, "--licence", "MIT", "--name", "a/b")
	for who, status := range map[string]int{"": http.StatusUnauthorized, "user1": http.StatusForbidden} {
		service.Send(t, s.HTTP(who), http.MethodPut, n.URL+m.uploadPath("risk")+"?offset=0", nil,
			string(m.bytes[:100])).Must(status)
	}
	err := s.As("user0", n).UploadModel(t.Context(), "risk", m.digest, bytes.NewReader(other.bytes),
		int64(len(other.bytes)))
	if !strings.Contains(fmt.Sprint(err), "its SHA-256 is "+other.digest) {
		t.Errorf("another file: %v", err)
	}
	waitModelFiles(t, n.Dir, 0)

	// The owner's upload is interrupted, and the command goes on with it.
	service.Send(t, s.HTTP("user0"), http.MethodPut, n.URL+m.uploadPath("risk")+"?offset=0", nil,
		string(m.bytes[:100])).Must(http.StatusOK).IsJSON(`{"state":"receiving","received":100}`)
	expectExit(t, 0, "is ready", commandAs(s, "user0", n, "model", "upload", m.path)...)
	m.expectInference(t, s.Client(n), "risk", 1)
	service.Send(t, s.HTTP(""), http.MethodGet, n.URL+"/app/keys", nil, "").
		Must(http.StatusInternalServerError)
	if log := s.NodeLog(n); strings.Contains(log, "Nonsense") {
		t.Errorf("the log tells what is in a model:\n%s", log)
	}
}

// A node of this version joins a primary of the previous release. Both store a model, and the older
// one gives the receipts for the newer one's inferences.
func TestModelsBesideThePreviousRelease(t *testing.T) {
	s := service.Start(t, service.Options{
		Nodes: 1, Binary: service.ReleasedBinary(t), JoinerBinary: service.Binary(t),
	})
	s.Pass(service.Action{Name: "add_virtual_host_data", Args: service.Args{
		"host_data": fmt.Sprintf("%x", sha256.Sum256(fixture.File(t, service.Binary(t)))),
	}})
	m, old, n := newModel(t, "risk", "Gather", 1), s.Leader(), s.Join()
	expectExit(t, 0, "Accepted",
		commandAs(s, "member0", n, "model", "propose", m.path, "--licence", "MIT", "--anyone", "--vote",
			"--accept", "ModelOpened")...)
	expectExit(t, 0, "is ready", commandAs(s, "member0", n, "model", "upload", m.path)...)
	m.expectInference(t, s.Client(n), "risk", 1)
	list := fixture.Must(s.Client(n).Models(t.Context()))(t)
	if !slices.ContainsFunc(list, func(v client.Model) bool { return v.Default && v.Ready }) {
		t.Errorf("the models are %+v", list)
	}
	checkInferenceReceipts(t, s, n, old)
}

// checkInferenceReceipts asks the model risk at one node, and checks the receipts that another
// makes.
func checkInferenceReceipts(t *testing.T, s *service.Service, asked, other *sandbox.Node) {
	answer := service.Send(t, s.HTTP(""), http.MethodPost, asked.URL+"/app/v2/models/risk/infer", nil,
		`{"inputs":[{"name":"x","datatype":"INT64","shape":[1],"data":[3]}]}`).Must(http.StatusOK)
	claims := fixture.Save(t, "claims.json", answer.Str("parameters", "claims"))
	for _, format := range []string{"", "&format=cose"} {
		var r *service.Reply
		service.Wait(t, "the receipt", func() bool {
			r = service.Send(t, s.HTTP(""), http.MethodGet,
				other.URL+"/node/receipt?transaction_id="+answer.TxID().String()+format, nil, "")
			return r.Status == http.StatusOK
		})
		expectExit(t, 0, "a node computed it", "receipt", "verify",
			fixture.Save(t, "receipt", r.Body),
			"--service-cert", s.File("service_cert.pem"), "--claims-file", claims)
	}
}
