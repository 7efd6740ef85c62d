package models

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/onnxtest"
	"concordat/js-apps/onnx/tensor"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
)

func TestWhichVersionIsTheDefault(t *testing.T) {
	w := newTestService(t, 1)
	first, second := addModel(1, 1), addModel(2, 1)
	w.deploy("m", first)
	w.vote("m", termsOf(first), termsOf(second))
	w.nodes[0].requireOutput("m", 1)
	requireError(t, w.nodes[0].Ready(w.find("m", digestOf(second))), CodeNotReady, "upload")
	w.upload("m", second)
	w.runUntilIdle()
	w.nodes[0].requireOutput("m", 2)

	standby := termsOf(second)
	standby.Standby = true
	w.vote("m", termsOf(first), standby)
	w.nodes[0].requireOutput("m", 1)
	fixture.Check(t, w.nodes[0].Ready(w.find("m", standby.Digest)))
	w.vote("m", standby)
	tx := w.state.Begin()
	defer tx.Release()
	for words, c := range map[string][2]string{
		"standby": {"m", ""}, "no model": {"n", ""}, "no version": {"m", digestOf(first)},
	} {
		_, err := Find(tx, c[0], c[1], Caller{})
		requireError(t, err, frontend.CodeResourceNotFound, words)
	}
}

func TestWhoMayCallAndUpload(t *testing.T) {
	w := newTestService(t, 1)
	w.write(func(tx *kv.Tx) error {
		tables.UserCerts.Put(tx, "carol", []byte("PEM"))
		tables.UserCerts.Put(tx, "erin", []byte("PEM"))
		fixture.Check(t, tables.Members.Put(tx, "dave", tables.MemberInfo{Status: tables.MemberAccepted}))
		return tables.Members.Put(tx, "alice", tables.MemberInfo{Status: tables.MemberActive})
	})
	cert := func(id string) Caller {
		return Caller{Identity: &frontend.Identity{ID: id, CertPEM: "PEM"}}
	}
	token := func(issuer, payload string) Caller {
		jwt := &frontend.JWT{KeyIssuer: issuer, Payload: []byte(payload)}
		return Caller{Identity: &frontend.Identity{JWT: jwt}}
	}
	callers := []Caller{
		{}, {App: true, Identity: cert("carol").Identity}, cert("carol"), cert("erin"), cert("gone"),
		cert("alice"), cert("dave"), {Auditor: true, Identity: cert("erin").Identity},
		token("i", `{"aud":"a"}`), token("i", `{"aud":["b",{},"a"]}`), token("i", `{"aud":{}}`),
		token("j", `{"aud":"a"}`),
	}
	all := []string{tables.Everyone}
	type terms = tables.ModelVersion
	for _, c := range []struct {
		terms
		calls, uploads string // a sign for each caller
	}{
		{terms{}, "............", ".....x......"},
		{terms{Callers: tables.Callers{Anyone: true}}, "x.xxxxxxxxxx", ".....x......"},
		{terms{Callers: tables.Callers{App: true}}, ".x..........", ".....x......"},
		{terms{Callers: tables.Callers{Users: []string{"carol", "gone", "alice"}}}, "..x.........", ".....x......"},
		{terms{Callers: tables.Callers{Users: all}}, "..xx...x....", ".....x......"},
		{terms{Callers: tables.Callers{Members: all}}, ".....x......", ".....x......"},
		{terms{Callers: tables.Callers{Tokens: &tables.TokenCallers{Issuer: "i", Audience: "a"}}}, "........xx..", ".....x......"},
		{terms{Auditors: []string{"erin"}, Owner: "erin"}, ".......x....", "...x.x.x...."},
		{terms{Owner: "gone"}, "............", ".....x......"},
	} {
		w.vote("m", c.terms)
		tx, calls, uploads := w.state.Begin(), "", ""
		sign := map[bool]string{true: "x", false: "."}
		for _, caller := range callers {
			_, err := Find(tx, "m", "", caller)
			calls += sign[err == nil]
			uploads += sign[w.find("m", "").allowsUploadBy(tx, caller.Identity)]
		}
		tx.Release()
		if calls != c.calls || uploads != c.uploads {
			t.Errorf("%+v: calls %s, uploads %s", c.terms, calls, uploads)
		}
	}
}

func TestModelsEvictEachOther(t *testing.T) {
	const weights = 1 << 20 // of four bytes
	w := newTestService(t, 1, func(c *Config) { c.Limits.MaxMemory = 10 << 20 })
	n := w.nodes[0]
	for i, name := range []string{"a", "b", "c"} {
		w.deploy(name, addModel(float32(i), weights))
	}
	for i, name := range []string{"a", "b", "c"} {
		n.requireOutput(name, float32(i))
		if taken := n.loaded.evictDownTo(1 << 30); taken > n.cfg.Limits.MaxMemory {
			t.Fatalf("models take %d bytes", taken)
		}
	}
	fixture.Check(t, n.Use(t.Context(), w.find("b", ""), func(*onnx.Model) error {
		return n.Use(t.Context(), w.find("c", ""), func(*onnx.Model) error {
			_, err := n.run("a", 1)
			requireError(t, err, CodeBusy, "busy")
			return nil
		})
	}))
	n.requireOutput("a", 0)

	w.deploy("d", addModel(3, 3*weights))
	w.requireUploadState("d", stateRefused)
	small := w.join(func(c *Config) { c.Limits.MaxMemory = 1 << 20 })
	requireError(t, small.Ready(w.find("a", "")), CodeRefused, "models.max_memory")
}

func TestInferencesKeepTheirLimits(t *testing.T) {
	w := newTestService(t, 1, func(c *Config) { c.Limits.MaxRunMemory = 8 << 20 })
	n := w.nodes[0]
	w.deploy("m", large)
	_, err := n.run("m", 100)
	requireError(t, err, CodeMemory, "models.max_run_memory")
	err = n.RunJob(t.Context(), w.find("m", ""), Job{})
	fixture.Fails(t, err, onnx.ErrInput, "no input")

	n.cfg.Limits.Timeout = time.Nanosecond
	fixture.Check(t, n.Use(t.Context(), w.find("m", ""), func(m *onnx.Model) error {
		_, err := n.runWithinLimits(t.Context(), m, zeros(t, 1), nil)
		requireError(t, err, CodeTimeout, "models.timeout")
		return nil
	}))
	n.slots.acquireSlot(t.Context(), loadCaller)
	_, err = n.run("m", 1)
	requireError(t, err, CodeBusy, "busy")
	n.slots.releaseSlot(loadCaller)
	n.cfg.Limits.Timeout = time.Minute
	n.requireOutput("m", 2)
}

func TestNodesRefuseWhatTheyCannotRun(t *testing.T) {
	w := newTestService(t, 1)
	w.deploy("m", large)
	slow := w.join(func(c *Config) { c.Fast = false })
	w.runUntilIdle()
	slow.requireOutput("m", 2)

	neural := w.find("m", "")
	neural.row.Ready.Neural = true
	fixture.Check(t, w.nodes[0].Ready(neural))
	requireError(t, slow.Ready(neural), CodeRefused, "AVX2")
	neural.Executor = "concordat-onnx/3"
	requireError(t, w.nodes[0].Ready(neural), CodeRefused, "concordat-onnx/3")
}

func TestOneFileRunsWithTheExecutorOfEachVote(t *testing.T) {
	w := newTestService(t, 1)
	n := w.nodes[0]
	counting := (&onnxtest.Model{ // the rows that are left of ten
		Inputs:  []onnxtest.Port{{Name: "x", Type: tensor.Float32}},
		Outputs: []onnxtest.Port{{Name: "y"}},
		Weights: map[string]*tensor.Tensor{"scales": tensor.Vector[float32](0.7, 1)},
		Nodes: []onnxtest.Node{
			{Op: "Resize", In: "x - scales", Out: "small"}, {Op: "Shape", In: "small", Out: "shape"},
			{Op: "Cast", In: "shape", Out: "y", Attrs: map[string]any{"to": 1}},
		},
	}).Bytes()
	w.deploy("new", counting)
	w.deploy("plain", addModel(1, 1))
	for name, file := range map[string][]byte{"old": counting, "plain": addModel(1, 1)} {
		terms := termsOf(file)
		terms.Executor = onnx.Version1
		w.vote(name, terms)
		fixture.Equal(t, n.describeVersion(w.find(name, ""), nil).BetterUnchecked, true)
	}
	for name, want := range map[string]struct {
		answer float32
		better string
	}{"old": {6, onnx.Version}, "new": {7, ""}, "plain": {1, ""}} {
		fixture.Equal(t, fixture.Must(n.run(name, 10))(t), want.answer, name)
		l := n.describeVersion(w.find(name, ""), nil)
		fixture.Equal(t, l.BetterWith, want.better, name)
		fixture.Equal(t, l.BetterUnchecked, false, name)
	}
}

func TestSlotsAreGrantedRoundRobin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all fairQueue
		all.init(1)
		gone, leave := context.WithCancel(t.Context())
		order, proceed := make(chan string, 8), make(chan struct{})
		for _, id := range []string{"a", "a", "a", "gone", "b", "b", "c"} {
			go func() {
				ctx := t.Context()
				if id == "gone" {
					ctx = gone
				}
				if all.acquireSlot(ctx, callerID{ID: id}) {
					order <- id
					<-proceed
					all.releaseSlot(callerID{ID: id})
				}
			}()
			synctest.Wait()
		}
		leave()
		synctest.Wait()
		close(proceed)
		synctest.Wait()
		close(order)
		got := ""
		for id := range order {
			got += id
		}
		fixture.Equal(t, got, "abcaba")
		fixture.Equal(t, len(all.callers)+len(all.waiting), 0)
		fixture.Equal(t, all.free, 1)
	})
}
