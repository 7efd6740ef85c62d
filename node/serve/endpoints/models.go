package endpoints

import (
	"cmp"
	"math"
	"runtime"

	"concordat/js-apps/onnx"
	"concordat/node/host/budget"
	"concordat/node/host/config"
	"concordat/node/serve/models"
)

// newModelStore makes the store of models as the configuration says.
func newModelStore(c *Config) *models.Store {
	file, m := c.Settings, &c.Settings.Models
	dir := c.Folder.Path(m.Directory)
	if dir == "" {
		dir = config.ModelsBeside(c.Folder.Path(file.Ledger.Directory))
	}
	var others []string
	for _, name := range m.ReadOnly {
		others = append(others, c.Folder.Path(name))
	}
	return models.New(models.Config{
		Dir: dir, ReadOnly: others, HasFreeSpace: c.HasFreeSpace,
		Limits: modelLimits(m, c.Frontend.Budget.Plan, runtime.GOMAXPROCS(0)), Fast: onnx.Fast(),
		Ledger: c.Frontend.Ledger, Nodes: c.Cluster, Random: c.Random, Now: c.Now, Log: c.Log,
	})
}

// minRunMemory is what an inference should have. With less for each, fewer run at once.
const minRunMemory = 64 << 20

// modelLimits fills in the limits that depend on the machine. Models get their shares of its
// memory, and half of its processors: consensus needs the rest.
func modelLimits(m *config.Models, plan budget.Plan, processors int) models.Limits {
	bytes := func(s config.Size) int64 { return int64(min(s.Bytes, math.MaxInt64)) }
	share := max(processors/2, 1)
	threads := min(int(m.Threads), processors)
	fitting := plan.Inferences / cmp.Or(bytes(m.MaxRun), minRunMemory)
	maxConcurrent := cmp.Or(int(m.MaxConcurrentRuns), max(min(share/threads, int(fitting)), 1))
	return models.Limits{
		MaxFileSize:  min(bytes(m.MaxFile), onnx.MaxFileSize),
		MaxMemory:    cmp.Or(bytes(m.MaxMemory), plan.Models),
		MaxRunMemory: cmp.Or(bytes(m.MaxRun), plan.Inferences/int64(maxConcurrent)),
		Timeout:      m.Timeout.Duration, MaxConcurrent: maxConcurrent, Threads: threads,
	}
}

// LostModelFiles names the files of models that this node lacks, and could not fetch.
func (s *Set) LostModelFiles() []string { return s.models.LostFiles() }
