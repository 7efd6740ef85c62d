//go:build integration

package programmability

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// Every response comes from one complete bundle, whatever is installed meanwhile. If two
// administrators install at the same time, both succeed.
func TestInstallsUnderLoad(t *testing.T) {
	s := startService(t, 1)
	version := func(v string) string {
		return fmt.Sprintf(`{"metadata":{"endpoints":{"/v":{"post":%s}}},"modules":[
			{"name":"m.js","module":"import { v } from './v.js'; let n = 0; export function f() { n++; ccf.kv['public:n'].set(ccf.strToBuf('k'), ccf.strToBuf(v)); return { body: '%[2]s' + v + n } }"},
			{"name":"v.js","module":"export const v = '%[2]s';"}]}`, endpoint("f", "readwrite", ""), v)
	}
	s.install(version("a"))
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var callers, installers sync.WaitGroup
	for range 3 {
		callers.Go(func() {
			for ctx.Err() == nil {
				a, err := s.nobody.Do(t.Context(), "POST", "/app/v", nil, nil)
				if err != nil {
					t.Error(err)
					return
				}
				if got := string(a.Body); a.Status != 200 || got != "aa1" && got != "bb1" {
					t.Errorf("%d %s", a.Status, got)
				}
			}
		})
	}
	for _, v := range []string{"a", "b"} {
		installers.Go(func() {
			for range 15 {
				a, err := s.admin.Do(t.Context(), "PUT", "/app/custom_endpoints", http.Header{},
					[]byte(version(v)))
				if err != nil || a.Status != 204 {
					t.Errorf("%v, %+v", err, a)
				}
			}
		})
	}
	installers.Wait()
	stop()
	callers.Wait()
}

// An installed endpoint of mode historical sees the writes of a past transaction, under the same
// restrictions.
func TestHistoricalEndpoints(t *testing.T) {
	s := startService(t, 1)
	s.install(bundle(`export function past(request) {
  const read = (name) => { try { const v = ccf.historicalState.kv[name].get(ccf.strToBuf("a")); return v ? ccf.bufToStr(v) : "nothing" } catch (e) { return String(e) } };
  return { body: [read("programmability.records"), read("programmability.other"), read("public:custom_endpoints.modules"), ccf.historicalState.transactionId] };
}`, map[string]string{"get /past": endpoint("past", "historical", "")}))
	written := s.call(s.other, "PUT", "/records/a", "as it was").Must(204).Text("").TxID()
	s.call(s.other, "PUT", "/records/a", "as it is").Must(204).Text("")
	fixture.Check(t, s.nobody.WaitCommitted(t.Context(), written))
	var a *reply
	service.Wait(t, "the past state", func() bool {
		a = s.call(s.nobody, "GET", "/past", "", "x-ms-ccf-transaction-id", written.String())
		return a.Status != http.StatusAccepted
	})
	a.Must(200).Text(`["as it was","TypeError: Cannot call \"get\" on table named programmability.other. Names that begin with 'programmability.' are reserved for endpoints in Go.","nothing","` + written.String() + `"]`)
}
