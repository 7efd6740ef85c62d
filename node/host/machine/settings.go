// settings.go reads machine.json. The host controls the network anyway, so it is not measured.

package machine

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"concordat/ledger/base/textfile"
)

// SettingsFile is the file of Settings on the data disk.
const SettingsFile = "machine.json"

const (
	maxSettingsSize = 4 << 10
	maxDNSServers   = 3
	maxHostNameSize = 253
	minMTU, maxMTU  = 576, 9000
)

// DefaultMTU fits the networks of all clouds.
const DefaultMTU = 1460

// NoNTPWarning is for the operator of a machine without a time server.
const NoNTPWarning = "nothing corrects the machine's clock: name a time server with `concordat image disk --ntp`"

// Settings has what the first process needs to know.
type Settings struct {
	Network Network `json:"network"`
	// NTP is the time server, as HOST or HOST:PORT. Images from before this key refuse it.
	NTP string `json:"ntp,omitempty"`
}

// Network is the fixed address of the machine's first network card.
type Network struct {
	Address netip.Prefix `json:"address"`
	Gateway netip.Addr   `json:"gateway,omitzero"`
	DNS     []netip.Addr `json:"dns,omitempty"`
	MTU     uint32       `json:"mtu"`
}

func loadSettings(name string) (*Settings, error) {
	text, err := textfile.ReadBounded(name, maxSettingsSize)
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, remedyNewDisk)
	}
	s, err := parseSettings(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", SettingsFile, err)
	}
	return s, nil
}

func parseSettings(text []byte) (*Settings, error) {
	s := &Settings{Network: Network{MTU: DefaultMTU}}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(s); err != nil {
		return nil, err
	}
	if _, err := d.Token(); err != io.EOF {
		return nil, errors.New("it goes on after its object")
	}
	return s, s.Validate()
}

// Validate refuses settings that cannot work. An error begins with the name of the setting.
func (s *Settings) Validate() error {
	if err := s.Network.Validate(); err != nil {
		return err
	}
	if s.NTP == "" {
		return nil
	}
	host, port, _ := strings.Cut(withNTPPort(s.NTP), ":")
	number, errPort := strconv.ParseUint(port, 10, 16)
	ip, _ := netip.ParseAddr(host) // a name gives the invalid address
	isName := len(host) <= maxHostNameSize && hostName.MatchString(host)
	switch {
	case ip.IsLoopback() || strings.EqualFold(strings.TrimSuffix(host, "."), "localhost"):
		return errors.New("ntp: that is the machine itself: name a server outside it")
	case errPort != nil || number == 0 || !isName && !isUnicast(ip):
		return errors.New("ntp: want a name or an IPv4 address, as time.example.com or 192.0.2.1:123")
	case isName && len(s.Network.DNS) == 0:
		return errors.New("ntp: the machine has no name server: give it one, or name an IPv4 address")
	}
	return nil
}

// hostName ends in a label that begins with a letter, so that a mistyped address is no name.
var hostName = regexp.MustCompile(`^(\w[\w-]*\.)*[A-Za-z][\w-]*\.?$`)

func withNTPPort(server string) string {
	if strings.Contains(server, ":") {
		return server
	}
	return server + ":123"
}

// Validate refuses a network that the machine cannot be put into.
func (n *Network) Validate() error {
	switch {
	case !n.Address.IsValid() || !isUnicast(n.Address.Addr()):
		return errors.New("address: want an IPv4 address with the length of its network, as 192.0.2.7/24")
	case n.Gateway.IsValid() && !isUnicast(n.Gateway):
		return errors.New("gateway: want an IPv4 address")
	case n.MTU < minMTU || n.MTU > maxMTU:
		return fmt.Errorf("mtu: want %d to %d", minMTU, maxMTU)
	case len(n.DNS) > maxDNSServers:
		return fmt.Errorf("dns: want at most %d servers", maxDNSServers)
	}
	for _, server := range n.DNS {
		if !isUnicast(server) {
			return errors.New("dns: want IPv4 addresses")
		}
	}
	return nil
}

func isUnicast(a netip.Addr) bool {
	return a.Is4() && (a.IsGlobalUnicast() || a.IsLinkLocalUnicast())
}
