//go:build integration

package hours

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"time"

	"concordat/ledger/base/retry"
	"concordat/node/client"
	"concordat/tests/fixture"
)

const (
	sampleInterval    = 15 * time.Second
	samplesPerProfile = 40

	// These variables tell `concordat up` and its children where to record, and whose they are.
	recordsEnv      = "HOURS_RECORDS"
	organisationEnv = "HOURS_ORGANISATION"
)

// The measures of samples.
const (
	liveHeap       = "live heap, MB"
	residentMemory = "resident memory, MB"
	descriptors    = "descriptors"
	goroutines     = "goroutines"
	cpuSeconds     = "CPU, s"
	ledgerFiles    = "ledger, MB"
	stateFiles     = "state, MB"
	snapshotFiles  = "snapshots, MB"
	followerState  = "follower's state, MB"
	setAsideFiles  = "set aside, MB"
	otherFiles     = "other files, MB"
	otherFileCount = "other files"
	sealedSecrets  = "sealed secrets"
	loadAverage    = "load average"
	latency        = "latency, ms"

	isPrimary       = "is the primary"
	userConnections = "users' connections"
)

// roles are the commands that each organisation keeps running.
var roles = []string{"up", "node", "follow"}

func processName(organisation, role string) string { return organisation + "-" + role }

// sampleThisProcess runs in the product's processes, because the product does not report its
// heap and its goroutines.
func sampleThisProcess() {
	dir := records(os.Getenv(recordsEnv))
	if dir == "" || len(os.Args) < 2 || !slices.Contains(roles, os.Args[1]) {
		return
	}
	runtime.MemProfileRate = heapProfileRate
	name, pid := processName(os.Getenv(organisationEnv), os.Args[1]), os.Getpid()
	logError := func(err error) {
		if err != nil { // the verdict refuses a series with gaps
			log.Print("sampling: ", err)
		}
	}
	logError(dir.add(filepath.Join(processesDir, name+".pids"), pid))
	go func() {
		for i := 0; ; i++ {
			values, err := measureThisProcess()
			if err == nil {
				err = dir.add(samplesFile, sample{time.Now(), name, pid, values})
			}
			logError(err)
			if i%samplesPerProfile == 1 {
				logError(writeProfiles(dir.path(processesDir, name+time.Now().Format("-150405"))))
			}
			time.Sleep(sampleInterval)
		}
	}()
}

func measureThisProcess() (map[string]float64, error) {
	open, err := os.ReadDir("/proc/self/fd")
	var pages, resident, ofFiles int
	err = errors.Join(err, scanFile("/proc/self/statm", &pages, &resident, &ofFiles))
	return map[string]float64{
		liveHeap:       measureLiveHeap() / 1e6,
		residentMemory: float64((resident-ofFiles)*os.Getpagesize()) / 1e6,
		descriptors:    float64(len(open)),
		goroutines:     float64(runtime.NumGoroutine()),
		cpuSeconds:     fixture.CPU().Seconds(),
	}, err
}

func scanFile(path string, fields ...any) error {
	text, err := os.ReadFile(path)
	if err == nil {
		_, err = fmt.Sscan(string(text), fields...)
	}
	return err
}

// writeProfiles keeps what it takes to find the cause of a trend.
func writeProfiles(prefix string) (err error) {
	for _, kind := range []string{"heap", "goroutine"} {
		var profile bytes.Buffer
		err = errors.Join(err, pprof.Lookup(kind).WriteTo(&profile, 0))
		err = errors.Join(err, os.WriteFile(prefix+"."+kind, profile.Bytes(), 0o644))
	}
	return err
}

const machine = "machine"

// sampleMachine samples the organisations' folders, the demand on their nodes, and the load, which
// can explain a latency.
func (c *consortium) sampleMachine(ctx context.Context) {
	add := func(of string, values map[string]float64, err error) {
		fixture.NoError(c.t, errors.Join(err,
			c.records.add(samplesFile, sample{At: time.Now(), Of: of, Values: values})))
	}
	var nodes []*client.Client
	for _, o := range c.orgs {
		nodes = append(nodes, o.Client())
	}
	for ctx.Err() == nil {
		for i, o := range c.orgs {
			values, err := measureFolder(os.DirFS(o.Dir))
			add(o.Name, values, err)
			values, err = measureDemand(ctx, nodes[i], o.Address)
			add(processName(o.Name, "node"), values, err)
		}
		var load float64
		err := scanFile("/proc/loadavg", &load)
		values := map[string]float64{loadAverage: load, cpuSeconds: fixture.CPU().Seconds()}
		add(machine, values, err)
		_ = retry.Sleep(ctx, sampleInterval) // the loop checks ctx
	}
}

func measureFolder(folder fs.FS) (map[string]float64, error) {
	values := map[string]float64{
		stateFiles: 0, snapshotFiles: 0, followerState: 0, setAsideFiles: 0,
	}
	return values, fs.WalkDir(folder, ".", func(path string, e fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = e.Info()
		}
		if errors.Is(err, fs.ErrNotExist) { // it was renamed or removed meanwhile
			return nil
		} else if err != nil || e.IsDir() {
			return err
		}
		measure := measureOfFile(path)
		values[measure] += float64(info.Size()) / 1e6
		if isSealed, _ := filepath.Match("node/sealed/*.sealed.json", path); isSealed {
			values[sealedSecrets]++
		} else if measure == otherFiles {
			values[otherFileCount]++
			values[otherFileCount+" in "+filepath.Dir(path)]++ // only to find the cause of a trend
		}
		return nil
	})
}

func measureOfFile(path string) string {
	switch {
	case strings.HasPrefix(path, "node/ledger/ledger_"),
		strings.HasPrefix(path, "follower/ledger/ledger_"),
		path == "follower/follow/index": // it has a record for each batch of the ledger
		return ledgerFiles
	case strings.HasPrefix(path, "node/ledger/set-aside/"):
		return setAsideFiles
	case path == "follower/follow/state":
		return followerState
	case strings.HasPrefix(path, "node/state/"):
		return stateFiles
	case strings.HasPrefix(path, "node/snapshots/"):
		return snapshotFiles
	}
	return otherFiles
}
