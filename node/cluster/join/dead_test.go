package join

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// The primary that the target named dies while members decide about trust. The target, then a
// backup, is alive and knows the new primary.
func TestAPrimaryThatDies(t *testing.T) {
	s := newService(t, today())
	dead := "127.0.0.1:1" // no process listens there
	target := s.node(t, answers(points(308, "https://"+dead+"/node/join"), says(200, trusted)))
	trustedResponse(t, s.config(t, target), target)
}

// pending starts a node that lists itself and another one. It answers Pending once, and then so.
func (s *service) pending(t *testing.T, other string, then func(http.ResponseWriter)) string {
	const row = `{"rpc_interfaces":{"i":{"published_address":%q}}}`
	join := answers(says(200, `{"node_status":"Pending"}`), then)
	return s.node(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/node/network/nodes" {
			fmt.Fprintf(w, `{"nodes":[`+row+","+row+"]}", r.Host, other)
			return
		}
		join(w, r)
	})
}

// The only node that the operator named dies while this one is Pending. The target had named the
// other nodes, and they know whether this one is trusted.
func TestATargetThatDies(t *testing.T) {
	s := newService(t, today())
	other := s.node(t, answers(says(200, trusted)))
	target := s.pending(t, other, func(http.ResponseWriter) { panic(http.ErrAbortHandler) })
	c := s.config(t, target)
	var learnt []string
	c.OnNodes = func(addresses []string) { learnt = addresses }
	trustedResponse(t, c, other)
	fixture.SlicesEqual(t, learnt, []string{other})
}

// The target's machine starts again while members vote, and shows another certificate for a while.
func TestATargetThatStartsAgain(t *testing.T) {
	foreign := &tls.CertificateVerificationError{Err: errors.New("unknown authority")}
	for name, c := range map[string]struct {
		auto, known bool
		failures    int
		goesOn      bool
	}{
		"it has never answered": {auto: true}, "others answer": {known: true, failures: 1, goesOn: true},
		"nobody answers":   {known: true, failures: 2},
		"the boot decides": {auto: true, known: true, failures: 99, goesOn: true},
	} {
		j := newJoinClient(Config{Target: "a:1", Auto: c.auto, Log: fixture.Quiet})
		if j.failures = c.failures; c.known {
			j.isKnown, j.fallbacks = true, []string{"b:1", "c:1"}
		}
		fixture.Equal(t, j.handleTransportError(t.Context(), foreign) == nil, c.goesOn, name)
	}
}

// A node that is cut off from the others does not know this one, and never learns of it. Whatever
// it answers, the nodes that do know are asked again.
func TestANodeThatIsCutOff(t *testing.T) {
	for name, useless := range map[string]func(http.ResponseWriter){
		"busy for ever": says(503, "no primary"), "points nowhere": points(308, ""),
		"points to the dead": points(308, "https://127.0.0.1:1/node/join"),
	} {
		t.Run(name, func(t *testing.T) {
			s := newService(t, today())
			other := s.node(t, answers(useless))
			target := s.pending(t, other, says(200, trusted))
			trustedResponse(t, s.config(t, target), target)
		})
	}
}

// All nodes of a service stopped at once, and each is started again with Join. The log says that
// they wait for nothing, and that this may be wrong.
func TestAServiceThatIsGone(t *testing.T) {
	for name, gone := range map[string]func(http.ResponseWriter){
		"nobody answers": func(http.ResponseWriter) { panic(http.ErrAbortHandler) },
		"too few nodes":  says(503, "no primary"),
	} {
		for attempts, want := range map[int]int{
			warnAfterFailures - 1: 0, warnAfterFailures: 1, 3 * warnAfterFailures: 1,
			warnAfterFailures * warnAfterFailures: 2,
		} {
			s := newService(t, today())
			response := slices.Repeat([]func(http.ResponseWriter){gone}, attempts)
			c := s.config(t, s.node(t, answers(append(response, says(200, trusted))...)))
			var log bytes.Buffer
			c.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
			fixture.NoError(t, fixture.Err(run(t, c)), name)
			if got := strings.Count(log.String(), "with command.type Recover"); got != want {
				t.Errorf("%s, %d attempts: %d hints, want %d: %s", name, attempts, got, want, &log)
			}
		}
	}
}
