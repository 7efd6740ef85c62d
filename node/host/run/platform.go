package run

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"concordat/js-apps/runtime"
	"concordat/js-apps/runtime/memimage"
	"concordat/ledger/base/clock"
	"concordat/node/attest/device"
	"concordat/node/attest/fetch"
	"concordat/node/attest/platform"
	"concordat/node/host/config"
)

// Limits for requests to a server of collateral.
const (
	defaultTries = 3
	maxTries     = 100
	// throttleTimeout is how long a request is repeated if the server refuses it as one too many.
	// AMD's limits last for minutes, and a node that gives up would start again and ask once more.
	throttleTimeout = 3 * time.Minute
)

func (p *Process) openPlatform(ctx context.Context, c *config.Node,
	log *slog.Logger) (*platform.Platform, error) {
	o := c.Attestation
	tries := 0 // the most that any server has
	var servers []fetch.Server
	for _, s := range o.Servers {
		kind := fetch.Azure // as in CCF
		if s.Type != "" {
			kind = fetch.Kind(s.Type)
		}
		servers = append(servers, fetch.Server{Kind: kind, URL: s.URL})
		tries = max(tries, int(min(cmp.Or(s.Tries, defaultTries), maxTries)))
	}
	path := config.Folder(".").Path // the names as Confine checks them
	machine, err := platform.Open(ctx, platform.Options{
		Kind: platform.Kind(o.Platform), PolicyFile: o.PolicyFile, UVMFile: o.UVMFile,
		EndorsementsFile: o.EndorsementsFile, AllowFirmwareOnly: o.AllowFirmwareOnly,
		Servers: servers, PCCS: o.PCCS, VirtualKey: path(o.VirtualSealingKey),
		Fetch: &fetch.Fetcher{
			Dir: path(o.Directory), MaxAttempts: cmp.Or(tries, defaultTries),
			BusyTimeout: throttleTimeout, Now: time.Now, Log: log,
		},
		Devices: p.platformDevices(), Random: rand.Reader, Log: log, Getenv: os.Getenv,
	})
	if err != nil {
		return nil, err
	}
	if err := c.CheckEnclave(machine.Kind == platform.Virtual); err != nil {
		return nil, p.markPermanent(err)
	}
	if err := p.checkEngine(machine.Kind, runtime.Form() != runtime.PlainForm); err != nil {
		return nil, p.markPermanent(err)
	}
	if device.UnderEGo() {
		if err := checkEnclaveBuild(runtime.HaltsWithoutFault(), log); err != nil {
			return nil, err
		}
		clock.CacheReadings()
		limitThreads()
	} else if err := memimage.WatchWrites(); err != nil {
		log.Info("calls of a large JavaScript application are slower on this machine: its kernel does not tell which memory a call wrote", "reason", err)
	}
	return machine, nil
}

func (p *Process) platformDevices() platform.Devices {
	if p.Devices != nil {
		return *p.Devices
	}
	return platform.LocalDevices()
}

// detectPlatform returns "" if the machine cannot prove itself, which a start reports.
func (p *Process) detectPlatform() string {
	machine := platform.Options{Devices: p.platformDevices()}
	if kind, err := machine.DetectKind(); err == nil {
		return string(kind)
	}
	return ""
}

// confineVirtual keeps a virtual node in its folder if the machine can make evidence. The host of a
// measured program writes attestation.platform too.
func (p *Process) confineVirtual(c *config.Node) error {
	if platform.Kind(c.Attestation.Platform) != platform.Virtual {
		return nil // node.Start checks the paths of all other platforms
	}
	machine := platform.Options{Devices: p.platformDevices()}
	if kind, err := machine.DetectKind(); err != nil || kind == platform.Virtual {
		return nil
	}
	return config.Folder(".").Confine(c)
}

var errPlainEngine = errors.New("this program has the plain JavaScript engine, in which a script could reach the node's keys: " +
	"build it with `make enclave` or `make machine-image`, or add to go build: -trimpath $(go run concordat/js-apps/runtime/rewrite)")

// checkEngine refuses an unconfined engine on hardware. The made-up machines of tests may have it,
// since a bare go test links no other.
func (p *Process) checkEngine(kind platform.Kind, isConfined bool) error {
	if isMadeUp := p.Devices != nil && p.Kernel != nil; isConfined || isMadeUp ||
		kind == platform.Virtual {
		return nil
	}
	return errPlainEngine
}

// checkEnclaveBuild refuses an enclave that a script could end, or in which it could keep a thread
// for ever.
func checkEnclaveBuild(haltsWithoutFault bool, log *slog.Logger) error {
	if !haltsWithoutFault {
		return errors.New("this enclave lacks the masked JavaScript engine, so it could not stop every script: build it with `make enclave`")
	}
	info, _ := debug.ReadBuildInfo()
	if !loopsPreemptible(info) {
		log.Warn("this enclave was built without GOEXPERIMENT=preemptibleloops: a long built-in function of a script can block it; build it with `make enclave`")
	}
	return nil
}

// loopsPreemptible reports whether the loops of a program can be interrupted without signals, which
// an enclave does not get.
func loopsPreemptible(info *debug.BuildInfo) bool {
	return info != nil && slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == "GOEXPERIMENT" && slices.Contains(strings.Split(s.Value, ","),
			"preemptibleloops")
	})
}

// keepMemoryOffDisk keeps the memory of a machine that is closed to its host off the disks, which
// the host can read. It is an error and not a warning, because the operator, against whom it
// protects, reads the log. The kernel cannot write an enclave's memory anywhere, and the virtual
// platform is for debugging.
func (p *Process) keepMemoryOffDisk(kind platform.Kind) error {
	if kind != platform.SNP && kind != platform.AzureSNP && kind != platform.TDX {
		return nil
	}
	files := p.Kernel
	if files == nil {
		files = os.DirFS("/")
	}
	if err := CheckNoDiskSwap(files); err != nil {
		return err
	}
	return DisableCoreDumps()
}
