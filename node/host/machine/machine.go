// Package machine makes the program the first process of a machine image. The host of such a
// machine writes its data disk, and nothing else that the node reads: arguments and environment are
// fixed here.
//
// The first process stays root. It prepares the machine, starts the program again as the node, and
// restarts the machine when the node ends. It holds no secret, and takes only an exit code from the
// node. The node is a user that may open the devices for evidence until it has its identity, and
// never after. So each boot has one node, and no script runs while evidence can be made.
//
// Goroutines of the first process: one waits for the node, one polls the serial port, and one the
// time server. All end with the machine.
package machine

import (
	"os"
	"time"
)

const (
	// program is where an image has the executable.
	program = "/init"
	// folder is where the data disk is mounted. It is the node's working directory.
	folder = "/node"
	// user is the node's user and group.
	user = 1000
)

// The variable that gives a process of the machine its role.
const (
	roleVariable = "concordat_machine"
	roleFirst    = "first"
	roleNode     = "node"
)

// ConfigFile is the node's configuration on the data disk, where `concordat init` puts it.
const ConfigFile = "node/config.json"

// ExitRestart is the exit code of a node that needs a new identity: EX_TEMPFAIL of sysexits.h.
const ExitRestart = 75

// OffLine is the last line in the log of a machine that was asked to power off. Without ACPI the
// kernel can only halt, so its host has to look for this line.
const OffLine = LogPrefix + "the machine is off"

// LogPrefix begins each line of the first process.
const LogPrefix = "machine: "

// IsNode reports whether the first process of a machine started this one.
func IsNode() bool { return os.Getppid() == 1 && os.Getenv(roleVariable) == roleNode }

const (
	// minUptime is how long a node must have run for its failure not to count as a refusal.
	minUptime = time.Minute
	// refusalDelay keeps a machine that is refused in each boot from restarting without a pause.
	refusalDelay = 30 * time.Second
)

// restartDelay returns the wait before the restart of a machine whose node has ended. A node that
// asks for the restart has a backoff of its own, which grows from boot to boot: see StoreSetback.
func restartDelay(exitCode int, uptime time.Duration) time.Duration {
	if exitCode == ExitRestart || uptime >= minUptime {
		return 0
	}
	return refusalDelay
}

// ClosingEvent is what a node extends the TPM's register 9 with, once it has made its evidence.
const ClosingEvent = "concordat: this boot makes no more evidence"
