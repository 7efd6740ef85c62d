package endpoints

import (
	"cmp"
	"math"
	"runtime"

	"concordat/js-apps/onnx"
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
	memory := c.Frontend.Budget.Plan.Limit
	return models.New(models.Config{
		Dir: dir, ReadOnly: others, HasFreeSpace: c.HasFreeSpace,
		Limits: modelLimits(m, memory, runtime.GOMAXPROCS(0)), Fast: onnx.Fast(),
		Ledger: c.Frontend.Ledger, Nodes: c.Cluster, Random: c.Random, Now: c.Now, Log: c.Log,
	})
}

// modelLimits fills in the limits that depend on the machine. Models get a quarter of its memory,
// their inferences an eighth, and half of its processors: consensus needs the rest.
func modelLimits(m *config.Models, memory int64, processors int) models.Limits {
	bytes := func(s config.Size) int64 { return int64(min(s.Bytes, math.MaxInt64)) }
	share := max(processors/2, 1)
	threads := min(int(m.Threads), processors)
	maxConcurrent := cmp.Or(int(m.MaxConcurrentRuns), max(share/threads, 1))
	return models.Limits{
		MaxFileSize:  min(bytes(m.MaxFile), onnx.MaxFileSize),
		MaxMemory:    cmp.Or(bytes(m.MaxMemory), memory/4),
		MaxRunMemory: cmp.Or(bytes(m.MaxRun), memory/8/int64(maxConcurrent)),
		Timeout:      m.Timeout.Duration, MaxConcurrent: maxConcurrent, Threads: threads,
	}
}

// LostModelFiles names the files of models that this node lacks, and could not fetch.
func (s *Set) LostModelFiles() []string { return s.models.LostFiles() }
