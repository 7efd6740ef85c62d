//go:build integration

package programmability

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"concordat/governance/constitution"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/node/app"
	"concordat/node/client"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) {
	service.Main(m, func() { app.Main("programmability", Build) })
}

// user is somebody who calls the service, with a TLS certificate and with signatures.
type user struct {
	*client.Client
	key *keys.PrivateKey
	id  string
}

// testService is a running node with two users. The first is an administrator.
type testService struct {
	*service.Service
	admin, other, nobody *user
	clock                uint64
}

func startService(t *testing.T, nodes int) *testService {
	t.Helper()
	var texts []string
	for _, file := range append(constitution.Files(), constitution.Virtual()) {
		texts = append(texts, file.Text)
	}
	s := &testService{clock: uint64(time.Now().Unix()), Service: service.Start(t, service.Options{
		Users: 2, Nodes: nodes, Constitution: append(texts, setRole), ChunkSize: "5MB",
	})}
	first := s.Nodes()[0]
	s.admin, s.other = s.newUser("user0", first), s.newUser("user1", first)
	s.nobody = &user{Client: s.As("", first)}
	s.passAction("set_user_data", service.Args{
		"user_id": s.admin.id, "user_data": service.Args{"isAdmin": true},
	})
	return s
}

func (s *testService) passAction(action string, args any) {
	s.Helper()
	s.Pass(service.Action{Name: action, Args: args})
}

func (s *testService) newUser(name string, n *sandbox.Node) *user {
	s.Helper()
	return &user{
		s.As(name, n), fixture.Must(keys.ParsePrivateKeyPEM(s.Read(name + "_privk.pem")))(s),
		service.CertID(s, s.Read(name+"_cert.pem")),
	}
}

type reply = service.Reply

func (s *testService) call(u *user, method, path, body string, header ...string) *reply {
	s.Helper()
	h := http.Header{}
	for i := 0; i+1 < len(header); i += 2 {
		h.Set(header[i], header[i+1])
	}
	a := fixture.Must(u.Do(s.Context(), method, "/app"+path, h, []byte(body)))(s, method, path)
	return service.NewReply(s, method+" "+path, a.Status, a.Header, string(a.Body))
}

// get reads without a certificate.
func (s *testService) get(path string) *reply {
	s.Helper()
	return s.call(s.nobody, "GET", path, "")
}

// sendSigned sends a body that the user signed for a purpose, on a connection without a
// certificate.
func (s *testService) sendSigned(u *user, method, path, purpose string, createdAt uint64,
	payload string) *reply {
	s.Helper()
	return s.sendCOSE(method, path, s.sign(u, purpose, createdAt, payload))
}

func (s *testService) sign(u *user, purpose string, createdAt uint64, payload string) string {
	s.Helper()
	h := cose.RequestHeader{Kid: u.id, Type: purpose, CreatedAt: createdAt, Prefix: "app."}
	return string(fixture.Must(cose.SignUser(rand.Reader, u.key, h, []byte(payload)))(s))
}

func (s *testService) sendCOSE(method, path, body string) *reply {
	s.Helper()
	return s.call(s.nobody, method, path, body, "content-type", "application/cose")
}

// nextCreatedAt returns a time with which nothing was signed yet.
func (s *testService) nextCreatedAt() uint64 {
	s.clock++
	return s.clock
}

// endpoint returns the properties of an endpoint. more adds others, as JSON members.
func endpoint(function, mode, more string) string {
	if more != "" {
		more = "," + more
	}
	return fmt.Sprintf(`{"js_module":"m.js","js_function":%q,"forwarding_required":"sometimes","authn_policies":["no_auth"],"mode":%q%s}`, function, mode, more)
}

func bundle(source string, endpoints map[string]string) string {
	paths := map[string]map[string]json.RawMessage{}
	for where, properties := range endpoints {
		verb, path, _ := strings.Cut(where, " ")
		if paths[path] == nil {
			paths[path] = map[string]json.RawMessage{}
		}
		paths[path][verb] = json.RawMessage(properties)
	}
	b, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"endpoints": paths},
		"modules":  []any{map[string]string{"name": "m.js", "module": source}},
	})
	if err != nil {
		panic(err) // a mistake in the test
	}
	return string(b)
}

func (s *testService) install(b string) {
	s.Helper()
	s.call(s.admin, "PUT", "/custom_endpoints", b).Must(204).Text("")
}
