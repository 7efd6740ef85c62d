// cloud.go has what the clouds have in common: rules for disks and subnets, and a script's form.

package vm

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"concordat/ledger/base/escape"
	"concordat/node/host/config"
	"concordat/node/host/machine"
)

const mib, gib = 1 << 20, 1 << 30

// Cloud is a provider of confidential VMs.
type Cloud struct {
	Name string
	// Platform is the attestation.platform of its VMs.
	Platform string
	// Variables are those that its commands take from the environment.
	Variables []Variable

	sizeUnit, maxSize int64
	minMTU, maxMTU    uint32
	// The cloud keeps that many addresses at the start and at the end of a subnet.
	reservedFirst, reservedLast uint32
	// routesNeighbors means that a VM reaches even its own subnet only through the gateway.
	routesNeighbors bool
	dns             netip.Addr

	write func(d *Disk, ctx context.Context, file *os.File) error
	steps func(deployment) []Step
}

// Clouds has the clouds by their names in `image disk --for`.
var Clouds = map[string]*Cloud{"azure": &azure, "google": &google}

// DefaultCloudAddress is an address that all clouds can give to a VM.
var DefaultCloudAddress = netip.MustParsePrefix("10.0.0.4/24")

// Variable is a choice of the operator.
type Variable struct {
	Name    string `json:"name"`
	Meaning string `json:"meaning"`
}

var sourcesVariable = Variable{
	"SOURCES", "the address ranges of all nodes, members and clients, separated by commas",
}

// Step is a group of commands for sh.
type Step struct {
	Purpose  string   `json:"purpose"`
	Commands []string `json:"commands"`
}

// The purposes of the steps that each cloud has.
const (
	addressPurpose  = "Show the public address, which you have reserved for the node's --address."
	dataDiskPurpose = "Make the data disk, and delete its upload, which has the operator's key."
	networkPurpose  = "Make the network that the data disk describes, and open the node's ports."
	readLogPurpose  = `Read the serial log. Repeat this until it says "node started".`
)

func step(purpose string, commands ...string) Step { return Step{purpose, commands} }

// continued joins the lines of one command.
func continued(lines ...string) string { return strings.Join(lines, " \\\n  ") }

// deployment is what the commands need to know about a disk, as words for sh.
type deployment struct {
	file, address, subnet, mtu string
	ports                      []string
	size                       int64
}

// FitTo makes the disk one for a cloud. It rounds the size up, and completes the network, which
// must be valid. An error begins with the name of the setting.
func (d *Disk) FitTo(c *Cloud) error {
	n := &d.Settings.Network
	if err := c.validateAddress(n.Address); err != nil {
		return err
	}
	subnet := n.Address.Masked()
	gateway := subnet.Addr().Next()
	switch {
	case d.Size > c.maxSize:
		return fmt.Errorf("size: want at most %dGB for %s", c.maxSize/gib, c.Name)
	case n.MTU < c.minMTU || n.MTU > c.maxMTU:
		return fmt.Errorf("mtu: want %d to %d for %s", c.minMTU, c.maxMTU, c.Name)
	case n.Gateway.IsValid() && n.Gateway != gateway:
		return fmt.Errorf("gateway: %s has it at %s: leave it out", c.Name, gateway)
	}
	d.cloud, d.subnet = c, subnet
	d.Size = (d.Size + c.sizeUnit - 1) / c.sizeUnit * c.sizeUnit
	n.Gateway = gateway
	if len(n.DNS) == 0 {
		n.DNS = []netip.Addr{c.dns}
	}
	if c.routesNeighbors {
		n.Address = netip.PrefixFrom(n.Address.Addr(), 32)
	}
	return nil
}

func (c *Cloud) validateAddress(address netip.Prefix) error {
	const minBits, maxBits = 8, 29
	if address.Bits() < minBits || address.Bits() > maxBits || !address.Addr().IsGlobalUnicast() {
		return fmt.Errorf("address: want the VM's private address in a subnet of /%d to /%d, as %s",
			minBits, maxBits, DefaultCloudAddress)
	}
	count := uint32(1) << (32 - address.Bits())
	index := binary.BigEndian.Uint32(address.Addr().AsSlice()) % count
	if index < c.reservedFirst || index >= count-c.reservedLast {
		return fmt.Errorf("address: %s keeps the first %d addresses of a subnet, and the last %d: choose another",
			c.Name, c.reservedFirst, c.reservedLast)
	}
	return nil
}

// Plan says how to make a VM with a disk.
type Plan struct {
	Steps []Step
	// Virtual means that the node makes no use of the VM's protection.
	Virtual bool
}

// Plan returns the commands for the disk in a file, after FitTo. It refuses a node that could not
// run in the cloud.
func (d *Disk) Plan(file string) (*Plan, error) {
	c, err := d.loadConfig()
	if err != nil {
		return nil, err
	}
	platform := c.Attestation.Platform
	virtual := platform == "Virtual"
	if platform != "" && platform != d.cloud.Platform && !virtual {
		return nil, fmt.Errorf("%s: a node for %s does not start on %s: found the service with --platform %s",
			machine.ConfigFile, platform, d.cloud.Name, d.cloud.Platform)
	}
	ports, err := listeningPorts(c)
	if err != nil {
		return nil, err
	}
	if !filepath.IsAbs(file) {
		file = "./" + file // so that it is no flag and no URL
	}
	var checks []string
	for _, v := range d.cloud.Variables {
		checks = append(checks, fmt.Sprintf(`: "${%s:?export %s}"`, v.Name, v.Meaning))
	}
	n := d.Settings.Network
	steps := d.cloud.steps(deployment{
		file: escape.ShellWord(file), address: n.Address.Addr().String(), subnet: d.subnet.String(),
		mtu: strconv.Itoa(int(n.MTU)), ports: ports, size: d.Size,
	})
	return &Plan{slices.Insert(steps, 0, step("Check the variables.", checks...)), virtual}, nil
}

func listeningPorts(c *config.Node) (ports []string, err error) {
	for _, bind := range bindAddresses(c) {
		at, err := netip.ParseAddrPort(bind)
		if err != nil || at.Port() == 0 {
			return nil, fmt.Errorf("%s: a firewall cannot open the port of %s: give the node a fixed one",
				machine.ConfigFile, bind)
		}
		ports = append(ports, strconv.Itoa(int(at.Port())))
	}
	slices.Sort(ports)
	return slices.Compact(ports), nil
}
