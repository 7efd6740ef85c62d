//go:build integration

package disclosure

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"concordat/tests/bench/hardware"
	"concordat/tests/fixture"
	"concordat/tests/fixture/soak"
	"concordat/tests/fixture/watchdog"
	"concordat/tests/service"
)

// fetchCost is what one fetch into CSV took. CPU is for each row, and memory in MiB.
type fetchCost struct {
	NodeCPU, ReaderCPU       time.Duration
	NodeGrowth, ReaderMemory int64
	OtherWrites              int
}

// measureFetch fetches in a process of its own. Each write of another caller meanwhile must commit.
func measureFetch(s *service.Service, r *reader, rows int) (cost fetchCost) {
	n, file := s.Leader(), r.file("rows.csv")
	fixture.Check(s, hardware.ResetPeak(n.PID()))
	cpu, memory, writer := hardware.CPU(n.PID()), hardware.PeakMemory(n.PID()), s.Client(n)
	var output bytes.Buffer
	cmd := service.Command(s, r.fetchArgs(fmt.Sprint(rows), "--out", file)...)
	cmd.Stdout, cmd.Stderr = &output, &output
	fixture.Check(s, cmd.Start())
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	for len(done) == 0 {
		fixture.Must(service.SendCommitted(s.Context(), writer, "POST", "/app/other/k/1", ""))(s)
		cost.OtherWrites++
		cost.ReaderMemory = max(cost.ReaderMemory, hardware.PeakMemory(cmd.Process.Pid)>>20)
		time.Sleep(250 * time.Millisecond)
	}
	fixture.Check(s, <-done, &output)
	cost.NodeCPU = (hardware.CPU(n.PID()) - cpu) / time.Duration(rows)
	cost.NodeGrowth = (hardware.PeakMemory(n.PID()) - memory) >> 20
	cost.ReaderCPU = (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()) /
		time.Duration(rows)
	fixture.Equal(s, bytes.Count(fixture.File(s, file), []byte("\n")), rows+1)
	s.Logf("%d rows: %+v", rows, cost)
	return cost
}

func TestTenTimesTheRowsCostNoMoreEach(t *testing.T) {
	const rowsPerTransaction = 2500
	t.Setenv("GOGC", "100") // or else most of what a node gains is garbage
	s := service.Start(t, service.Options{
		Nodes: 1, App: service.WriteApp(t, metadata, module), ChunkSize: "5MB",
	})
	r := newReader(t, s.Leader().URL, s.File("service_cert.pem"))
	s.Pass(r.grant(longAgo, farAhead, farAhead, "records"))
	written := 0
	measureAt := func(rows int) fetchCost {
		// The keys repeat, so that a growing state does not hide the node's memory for pages.
		for ; written < rows; written += rowsPerTransaction {
			fill(s, "records", "key-", rowsPerTransaction)
			watchdog.Progress()
		}
		return measureFetch(s, r, rows)
	}
	rows := soak.Choose(100_000, 1_000_000)
	few, many := measureAt(rows/10), measureAt(rows)
	if many.NodeCPU > 2*few.NodeCPU || many.ReaderCPU > 2*few.ReaderCPU {
		t.Error("a row takes more than twice the CPU")
	}
	// The pages of a million rows have 200 MiB.
	if many.NodeGrowth > 128 || many.ReaderMemory > 128 {
		t.Error("the memory grows with the rows")
	}
}
