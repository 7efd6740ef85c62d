// machine.go writes disks, and starts and stops machines.

package acceptance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"

	"concordat/ledger/base/retry"
	guest "concordat/node/host/machine"
	"concordat/node/tools/enclave/tamper"
	"concordat/node/tools/govern/founding"
)

const diskFile = "data.img"

// Parts of a machine's log.
const (
	logACPI       = "ACPI's interpreter is "
	logNoEvidence = "this boot makes no more evidence"
	logStarted    = "node started"
	logOpen       = "its service is open, and has a primary"
	logRestart    = "machine: the machine restarts"
	logCleanEnd   = "the node ended: exit status 0"
)

var loopback = netip.MustParseAddr("127.0.0.1")

// ports are a node's, in its machine and on the host's loopback.
type ports struct{ rpc, peer int }

func (p ports) url() string { return "https://" + onLoopback(p.rpc) }

func onLoopback(port int) string { return fmt.Sprintf("%s:%d", loopback, port) }

// fromMachine returns where a machine reaches a port of the host's loopback.
func (c *check) fromMachine(port int) string {
	return fmt.Sprintf("%s:%d", cmp.Or(c.plan.Gateway, loopback), port)
}

func checkFree(port int) error {
	l, err := net.Listen("tcp", onLoopback(port))
	if err != nil {
		return err
	}
	return l.Close()
}

// takePorts returns the next two that are free. Ports that the system chooses could go to another
// program while a machine is off.
func (c *check) takePorts() (ports, error) {
	var free []int
	for ; len(free) < 2; c.nextPort++ {
		if c.nextPort > math.MaxUint16 {
			return ports{}, errors.New("too few ports are free: name a lower --port")
		}
		if checkFree(c.nextPort) == nil {
			free = append(free, c.nextPort)
		}
	}
	return ports{free[0], free[1]}, nil
}

// addressFlags are for `init service` and `join`.
func (c *check) addressFlags(at ports) []string {
	flags := []string{"--address", onLoopback(at.rpc), "--peer-address", c.fromMachine(at.peer)}
	if c.plan.Gateway.IsValid() {
		flags = append(flags, "--bind", "0.0.0.0")
	}
	return flags
}

// writeDisk moves the node's folder out of a member's, and writes a disk beside it.
func (c *check) writeDisk(ctx context.Context, from, dir string) error {
	if err := os.Mkdir(c.path(dir), 0o700); err != nil {
		return err
	}
	if err := os.Rename(c.path(from, founding.NodeDir), c.path(dir, founding.NodeDir)); err != nil {
		return err
	}
	return c.run(ctx, dir, words("image disk "+diskFile+" --size 1GB", c.DiskFlags...))
}

// machine is one `image run`.
type machine struct {
	*process
	ports
}

func (c *check) genuineBoot(name string) tamper.Boot {
	return tamper.Boot{Name: name, Image: c.Image}
}

func (c *check) runArgs(b tamper.Boot, at ports, flags ...string) []string {
	publish := []string{onLoopback(at.rpc), onLoopback(at.peer)}
	if at.rpc == c.Port {
		publish = append(publish, c.Publish...)
	}
	if c.Firmware != "" {
		flags = append(flags, "--firmware", c.Firmware)
	}
	if c.Isolated {
		flags = append(flags, "--isolated")
	}
	return slices.Concat(words("image run", b.Image, diskFile), listFlag("--publish", publish),
		c.RunFlags, flags, []string{"--"}, c.QEMUArgs, b.Args)
}

// boot starts a machine with the disk of a folder. It first waits for the ports: QEMU ends a moment
// after `image run`, and only then frees them and the disk.
func (c *check) boot(ctx context.Context, b tamper.Boot, dir string, at ports) (*machine, error) {
	for _, port := range []int{at.rpc, at.peer} {
		for checkFree(port) != nil {
			if err := retry.Sleep(ctx, pollInterval); err != nil {
				return nil, fmt.Errorf("port %d stays in use: %w", port, context.Cause(ctx))
			}
		}
	}
	p, err := c.start(b.Name, dir, c.runArgs(b, at))
	if err != nil {
		return nil, err
	}
	return &machine{p, at}, nil
}

// awaitAny waits until the log has one of the texts, and returns the first in the list that it has.
// It fails at once if the machine gives up.
func (m *machine) awaitAny(ctx context.Context, texts ...string) (string, error) {
	found := -1
	err := m.await(ctx, func(log string) bool {
		isLogged := func(text string) bool { return strings.Contains(log, text) }
		found = slices.IndexFunc(texts, isLogged)
		return found >= 0 || isLogged(logRestart)
	})
	switch {
	case err != nil:
		return "", err
	case found < 0:
		return "", m.explain(errors.New("the machine gave up"))
	}
	return texts[found], nil
}

func (m *machine) awaitText(ctx context.Context, text string) error {
	_, err := m.awaitAny(ctx, text)
	return err
}

func (m *machine) powerOff(ctx context.Context) error {
	if err := m.Signal(syscall.SIGTERM); err != nil {
		return m.explain(err)
	}
	if err := m.awaitExit(ctx); err != nil {
		return err
	}
	log := m.log.String()
	clean := strings.Contains(log, logCleanEnd) && strings.Contains(log, guest.OffLine)
	if m.Err() != nil || !clean {
		return m.explain(errors.New("the node or the machine did not stop cleanly"))
	}
	return nil
}
