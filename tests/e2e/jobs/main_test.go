//go:build integration

// Package jobs tests the time of transactions, and scheduled jobs, in services of real processes.
package jobs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"concordat/ledger/txtime"
	"concordat/node/app"
	"concordat/node/app/interior"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m, func() { app.Main("concordat", buildApp) }) }

const secret = "only for the job"

var runs = app.NewMap("runs", app.String, app.Uint64)

func buildApp(a *app.App) error {
	a.LikeCCF()
	open := app.Auth(app.NoAuth)
	a.Handle("POST", "/schedule/{name}/{count}/{at}", scheduleJobs, open, app.AfterCommit(),
		app.Idempotent())
	a.Handle("POST", "/count/{name}", countRun, app.Auth(app.Scheduler))
	a.Handle("PUT", "/count/{name}", countRun, open, app.AfterCommit())
	a.Handle("POST", "/stamp/{at}", recordFalseTime, open, app.AfterCommit())
	a.Handle("GET", "/runs/{name}", func(c *app.Ctx) error {
		count, _, err := runs.Get(c, c.Param("name"))
		return errors.Join(err, c.JSON(count))
	}, open)
	return nil
}

func numberParam(c *app.Ctx, name string) int64 {
	n, _ := strconv.ParseInt(c.Param(name), 10, 64)
	return n
}

func scheduleJobs(c *app.Ctx) (err error) {
	at := time.UnixMilli(numberParam(c, "at"))
	for i := range numberParam(c, "count") {
		body := fmt.Sprint(secret, i, c.RawQuery())
		err = errors.Join(err, c.Schedule(at, "/count/"+c.Param("name"), body))
	}
	return err
}

// countRun fails for the name "recovered" in a service that was not. A job named "flood" puts
// itself back until "ebb" is counted.
func countRun(c *app.Ctx) error {
	name := c.Param("name")
	if name == "recovered" {
		if keys, err := c.ServiceKeys(); err != nil || len(keys) < 2 {
			return c.Text(http.StatusConflict, "not yet")
		}
	}
	if _, ebb, _ := runs.Get(c, "ebb"); name == "flood" && !ebb {
		name = "put-back"
		err := c.Schedule(time.UnixMilli(0), "/count/flood", json.RawMessage(c.Body()))
		if err != nil {
			return err
		}
	}
	count, _, err := runs.Get(c, name)
	return errors.Join(err, runs.Put(c, name, count+1))
}

// recordFalseTime writes what a primary with a false clock would.
func recordFalseTime(c *app.Ctx) error {
	txtime.Record(interior.Request(c).Tx(), numberParam(c, "at"))
	return nil
}

// caller sends requests to one node.
type caller struct {
	t    *testing.T
	http *http.Client
	url  string
}

func (c caller) send(method, format string, args ...any) *service.Reply {
	c.t.Helper()
	return service.Send(c.t, c.http, method, c.url+fmt.Sprintf(format, args...), nil, "")
}

func (c caller) runs(name string) (count int) {
	c.send("GET", "/runs/%s", name).Must(200).DecodeJSON(&count)
	return count
}

// checkLedger checks that times never decrease, and that nothing of a job is in the clear.
func checkLedger(t *testing.T, dir string) {
	t.Helper()
	var times []int64
	for _, e := range service.Ledger(t, dir) {
		if millis := txtime.Written(e.Public.Writes); millis > 0 {
			times = append(times, millis)
		}
		fixture.Equal(t, bytes.Contains(e.Raw, []byte(secret)), false, e.ID())
	}
	if len(times) < 2 || !slices.IsSorted(times) {
		t.Errorf("the ledger has the times %v", times)
	}
}
