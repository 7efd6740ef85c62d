package commitwait

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/tests/fixture"
)

var awaited = ledger.TxID{View: 2, Seqno: 10_000}

// mockService commits after a time.
type mockService struct {
	lag         func() string
	commitsWhen time.Duration
}

func (s mockService) GetJSON(_ context.Context, _ string, v any) error {
	return json.Unmarshal([]byte(s.lag()), v)
}

func (s mockService) WaitCommitted(ctx context.Context, _ ledger.TxID) error {
	return retry.Sleep(ctx, s.commitsWhen)
}

const (
	has    = `{"status":"Trusted","seqno":10000,"last_received_ms":0}`
	lacks  = `{"status":"Trusted","seqno":9,"last_received_ms":400}`
	silent = `{"status":"Trusted","seqno":9,"last_received_ms":3000}`
	gone   = `{"status":"Trusted","seqno":9,"last_received_ms":0,"stopped":true}`
	frozen = `{"status":"Trusted","last_received_ms":0,"stalled":{"part":"disk","disables":true}}`
	behind = `{"status":"Trusted","last_received_ms":0,"stalled":{"part":"replication","disables":true}}`
	joiner = `{"status":"Pending","seqno":9,"last_received_ms":0}`
)

func standing(nodes ...string) func() string {
	return func() string { return `{"committed":9,"nodes":[` + strings.Join(nodes, ",") + `]}` }
}

func moving(committed int) func() string {
	return func() string { committed++; return fmt.Sprintf(`{"committed":%d}`, committed) }
}

func TestWaitGoesOnWhileTheServiceMakesProgress(t *testing.T) {
	for name, c := range map[string]struct {
		lag               func() string
		commitsWhen, ends time.Duration
		says              string
	}{
		"a large entry":     {standing(has, lacks, lacks), 5 * time.Minute, 0, "on its way to 2 of the 3"},
		"one node is dead":  {standing(has, lacks, silent), 5 * time.Minute, 0, "to 1 of the 3"},
		"a long backlog":    {moving(9), time.Hour, 0, "waits behind others"},
		"no quorum":         {standing(has, silent, gone, joiner), time.Hour, Timeout, ""},
		"half is no quorum": {standing(has, lacks, silent, silent), time.Hour, Timeout, ""},
		"nothing to send":   {standing(has, has, has), time.Hour, Timeout, ""},
		"one node":          {standing(lacks), time.Hour, Timeout, ""},
		"later commits":     {moving(10_000), time.Hour, Timeout, ""},
		"no answer":         {func() string { return "" }, time.Hour, Timeout, ""},
		"frozen disks":      {standing(has, frozen, frozen), time.Hour, Timeout, ""},
		"one catches up":    {standing(has, behind, frozen), 5 * time.Minute, 0, "to 1 of the 3"},
		"stuck disks of older nodes": {
			standing(has, lacks, lacks), time.Hour, transferTimeout - probeInterval + Timeout,
			"on its way",
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, said := time.Now(), ""
			err := Wait(t.Context(), mockService{c.lag, c.commitsWhen}, awaited, Timeout,
				func(reason string) { said = reason })
			fixture.Equal(t, said != "", c.says != "", name, said)
			fixture.Contains(t, said, c.says)
			if c.ends == 0 {
				fixture.Equal(t, err, nil, name)
				return
			}
			fixture.Equal(t, errors.Is(err, context.DeadlineExceeded), true, name, err)
			fixture.Equal(t, time.Since(began), c.ends, name)
		})
	}
}

func TestATotalTimeHoldsWithAndWithoutProgress(t *testing.T) {
	for _, lag := range []func() string{
		standing(has, lacks, lacks), standing(has, silent, silent),
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := WaitAtMost(t.Context(), mockService{lag, time.Hour}, awaited, time.Minute, nil)
			fixture.Equal(t, err, context.DeadlineExceeded)
			fixture.Equal(t, time.Since(began), time.Minute)
		})
	}
}
